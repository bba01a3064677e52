"""Reading logs, pod messages and certificates from a real cluster."""

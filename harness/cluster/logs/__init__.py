"""The rating of log lines, pod messages and certificates."""

"""Support for a user's own procedure: its own steps, and resuming it."""

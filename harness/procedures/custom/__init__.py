"""Support for a user's own procedure: loading and checking it, tracking its own steps, and resuming it."""

"""The creation, storage and verification of backups, and the checks of a restore on a real cluster."""

"""The procedures and settings that a pull request changes, compared with its base."""

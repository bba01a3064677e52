"""The sections of a rehearsal's reports."""

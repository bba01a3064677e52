"""Running a user's own steps and commands on a real cluster."""

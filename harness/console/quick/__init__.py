"""Answers the commands of kubectl that scripts type most, without starting kubectl."""

"""The parts of a guarded plan other than its steps: its nodes, its preflight checks and its notes."""

"""The checks that an exported script or runbook adds to the commands of a plan."""

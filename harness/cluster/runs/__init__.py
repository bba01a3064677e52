"""The records of what happened during a run, which the higher layers share."""

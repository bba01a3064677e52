"""The comparison of a procedure with its baseline (``gate --against``), and approvals of their differences."""

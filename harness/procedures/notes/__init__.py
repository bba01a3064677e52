"""The notes of a plan, which describe the work that it leaves to the operator."""

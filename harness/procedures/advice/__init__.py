"""The search for a suggested fix, called a remedy here, for each problem in a cluster. Start with ``search.py``."""

"""Randomly edited procedures, and checks of the verdicts that ovnswap gives on them."""

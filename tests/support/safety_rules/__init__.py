"""Disturbances for the safety rules, and operators who run a disturbed step on each route to production."""

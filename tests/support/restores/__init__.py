"""Restores and recoveries that are disturbed at random points, on simulated and real servers."""

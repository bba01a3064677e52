"""The parts from which :mod:`harness.procedures.remedies` builds a suggested fix."""

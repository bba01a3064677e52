"""The selection and the order of the cases that the gate runs."""

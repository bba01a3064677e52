"""The ports in nb, and their comparison with the Kubernetes objects that own them."""

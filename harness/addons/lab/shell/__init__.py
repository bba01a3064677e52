"""What answers at a prompt of a simulated cluster: a shell, the programs of pods and nodes, and kubectl."""

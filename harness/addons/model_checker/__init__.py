"""Small models of a cluster, looked at completely: ``explorer`` does so, and ``checker`` proves with it how raft
changes its members. Imports nothing of ours."""

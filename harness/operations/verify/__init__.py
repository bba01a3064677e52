"""The checks of ``ovnswap verify`` that go beyond the health of Raft."""

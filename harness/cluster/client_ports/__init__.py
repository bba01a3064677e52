"""The check that clients can connect to every member, on ports 6641 (nb) and 6642 (sb).

Raft uses other ports, so a member whose firewall blocks these looks healthy. Clients write only to a leader, so all
writes stop when that member wins an election. Start with ``probes.py``.
"""

"""A model of OVSDB's Raft implementation: a pure state machine with a virtual clock, network and disks.

A server maps each event to a list of effects and does no I/O. The caller supplies every nondeterministic choice, so a
run can be repeated exactly. The package needs only the standard library.

Start with ``server.py``, then read ``process.py``, which runs a server on a clock, a network and a disk. ``README.md``
lists the differences between OVS releases and explains how to add a release.
"""

from fake_raft.clock import Timer, VirtualClock
from fake_raft.disk import Disk
from fake_raft.network import Choices, Network
from fake_raft.process import Process
from fake_raft.profile import OVS_3_1, OVS_3_5, OVS_NEWEST, Profile, by_version
from fake_raft.quiescence import is_idle_leader
from fake_raft.server import Server
from fake_raft.startup import StartRefused, check_file
from fake_raft.status import Ages, CommandReply, ServerStatus

__all__ = [
    "OVS_3_1",
    "OVS_3_5",
    "OVS_NEWEST",
    "Ages",
    "Choices",
    "CommandReply",
    "Disk",
    "Network",
    "Process",
    "Profile",
    "Server",
    "ServerStatus",
    "StartRefused",
    "Timer",
    "VirtualClock",
    "by_version",
    "check_file",
    "is_idle_leader",
]

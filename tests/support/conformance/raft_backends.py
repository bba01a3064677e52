"""Re-exports of the real and simulated Raft backends (see backends/)."""

from tests.support.conformance.backends.fake import DefaultChoices, FakeRaftBackend, SeededChoices, SyntheticNames
from tests.support.conformance.backends.protocol import NAME, CommandReply, Names, RaftBackend
from tests.support.conformance.backends.real import RealRaftBackend

__all__ = [
    "NAME",
    "CommandReply",
    "DefaultChoices",
    "FakeRaftBackend",
    "Names",
    "RaftBackend",
    "RealRaftBackend",
    "SeededChoices",
    "SyntheticNames",
]

"""The evaluation of ping output in the application measurements."""

from harness.executors.kind.data_plane import ApplicationImpact, parse_replies


def test_interruptions_count_only_echo_replies() -> None:
    log = """
2026-01-01T00:00:00.100000001Z 64 bytes from 10.16.0.2: icmp_seq=1 ttl=64 time=0.1 ms
2026-01-01T00:00:01.100000001Z 64 bytes from 10.16.0.2: icmp_seq=2 ttl=64 time=0.1 ms
2026-01-01T00:00:02.000000001Z From 10.16.0.3 icmp_seq=5 Destination Host Unreachable
2026-01-01T00:00:03.400000001Z 64 bytes from 10.16.0.2: icmp_seq=8 ttl=64 time=0.1 ms
"""
    assert ApplicationImpact(replies=parse_replies(log)).interruptions == [2.3]

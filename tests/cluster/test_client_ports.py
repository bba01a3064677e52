"""Tests of the parser of port probes, and of the attribution of blocked connections to a node."""

from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cluster.client_port_probes import PROBE_SCRIPT, PortProbe, PortState, add_missing_probes, parse_probe
from harness.cluster.client_ports import describe_unchecked_ports, find_port_problems, ignore_departing_member
from harness.pasted import collect
from tests.support.messages import mentions
from tests.support.views import healthy

VIEW = healthy(4).view()
A, B, C, D = (node.address for node in VIEW.nodes[:4])


def create_probes(is_blocked, hosts=(A, B, C, D)):
    return [
        PortProbe(source, target, port, PortState.BLOCKED if is_blocked(source, target, port) else PortState.OPEN)
        for source, target in permutations(hosts, 2)
        for port in (6641, 6642)
    ]


def find_blamed(probes):
    return sorted(problem.host for problem in find_port_problems(VIEW, probes))


@pytest.mark.parametrize("hosts", [(A, B, C), (A, B, C, D)], ids=["three", "four"])
@pytest.mark.parametrize(
    "is_blocked",
    [
        pytest.param(lambda source, target, port: target == C, id="incoming"),
        pytest.param(lambda source, target, port: source == C, id="outgoing"),
        pytest.param(lambda source, target, port: C in (source, target), id="both-directions"),
        pytest.param(lambda source, target, port: (target, port) == (C, 6642), id="one-port"),
        pytest.param(lambda source, target, port: (source, target) == (A, C), id="one-source"),
    ],
)
def test_problems_blame_only_misconfigured_node(hosts, is_blocked):
    assert find_blamed(create_probes(is_blocked, hosts)) == [C]


def test_problems_are_empty_if_all_ports_are_open():
    assert find_blamed(create_probes(lambda *_: False)) == []


def test_problem_names_node_port_and_firewall():
    (problem,) = find_port_problems(VIEW, create_probes(lambda _, target, port: (target, port) == (B, 6642)))
    assert mentions(problem.seen, VIEW.name_at(B), B, 6642)
    assert mentions(problem.todo, VIEW.name_at(B), 6642, "firewall")
    assert not mentions(problem.seen, 6641)


def test_departing_member_is_ignored_unless_it_is_only_source():
    assert find_blamed(ignore_departing_member(create_probes(lambda *probe: C in probe), C)) == []
    assert find_blamed(ignore_departing_member(create_probes(lambda *probe: B in probe), C)) == [B]
    assert find_blamed(ignore_departing_member(create_probes(lambda _, to, port: to == A, (A, C)), C)) == [A]
    assert find_blamed(ignore_departing_member(create_probes(lambda _, to, port: to == C, (A, C)), C)) == []


def test_missing_result_is_unknown_instead_of_open():
    complete, errors = create_probes(lambda *_: False, (A, B)), dict.fromkeys((A, B), "exec timed out")
    assert not describe_unchecked_ports(VIEW, add_missing_probes(complete, errors))
    assert mentions(describe_unchecked_ports(VIEW, add_missing_probes(complete[:-1], errors)), VIEW.name_at(B))


@pytest.mark.parametrize(
    ("line", "probe"),
    [
        ("from 10.1.0.1 to 10.1.0.2 port 6641: open", PortProbe("10.1.0.1", "10.1.0.2", 6641, PortState.OPEN)),
        (
            "  from fd00::1 to fd00::2 port 6642: blocked: timed out\r",
            PortProbe("fd00::1", "fd00::2", 6642, PortState.BLOCKED, "timed out"),
        ),
        ("from ::1 to ::2 port 6642: not checked:", PortProbe("::1", "::2", 6642, PortState.UNKNOWN)),
        ("from  to 10.1.0.2 port 6641: open", None),
        ("from here to there port 6641: open", None),
        ("from 10.1.0.1 to 10.1.0.2 port 6641: op", None),
    ],
)
def test_parse_probe_reads_only_complete_results(line, probe):
    assert parse_probe(line) == probe


@given(st.integers(0, 55), st.integers(0, 55), st.text(max_size=12))
def test_parse_probe_never_reads_damaged_failure_as_open(start, length, inserted):
    line = "from 10.1.0.1 to 10.1.0.2 port 6641: blocked: timed out"
    probe = parse_probe(line[:start] + inserted + line[start + length :])
    assert probe is None or probe.state is not PortState.OPEN or "open" in inserted


def test_collect_script_has_same_probe():
    assert f"probe='\n{PROBE_SCRIPT}'\n" in collect.script()

"""Tests that input from two different clusters is rejected instead of being merged."""

import re
from itertools import permutations

import pytest

from harness.cluster import Database
from harness.errors import BadInput
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.steps.command_lines import query_all_statuses
from tests.support.messages import mentions
from tests.support.pasted.outputs import ADDRESSES, NB, NODE_TABLE, POD_TABLE, PODS, SB, SIDS

REPLACEMENTS = {"10.44.0.": "192.168.7.", "ctl-": "bj-", "work-": "sh-", "5c9d7": "77f9b"}
REPLACEMENTS |= {sid: f"7{sid[1:]}" for sids in SIDS.values() for sid in (*sids.values(), "d0d0", "e0d0")}


def from_other_cluster(text: str) -> str:
    """Return ``text`` with the addresses, IDs and names of a different cluster."""
    for own, other in REPLACEMENTS.items():
        text = text.replace(own, other)
    return text


def read(*texts: str, partly: bool = True) -> None:
    read_cluster([Text(f"file {number}", text) for number, text in enumerate(texts, 1)], partly=partly)


@pytest.mark.parametrize(
    "texts",
    [
        (NB, from_other_cluster(NB)),
        (NB, from_other_cluster(SB)),
        (POD_TABLE, NB, from_other_cluster(SB)),
        (POD_TABLE, NB, SB, from_other_cluster(NODE_TABLE)),
        (f"$ kubectl ko nb status\n{NB}$ kubectl ko sb status\n{from_other_cluster(SB)}",),
    ],
    ids=["nb twice", "nb and sb", "with the pods of one", "the nodes", "in one text"],
)
def test_inputs_with_nothing_in_common_are_rejected(texts: tuple[str, ...]) -> None:
    for order in list(permutations(texts))[:6]:
        for partly in (True, False):
            with pytest.raises(
                BadInput, match=r"two different clusters.*(10\.44.*192\.168|192\.168.*10\.44)"
            ) as caught:
                read(*order, partly=partly)
            assert mentions(caught.value.todo, "kubectl get node -o wide", "kubectl -n kube-system get pod -o wide")


def test_older_file_from_different_cluster_is_rejected() -> None:
    header = "# ovnswap cluster file, version 1\n$ date -u\n2031-05-04T0{}:00:00Z\n$ kubectl ko nb status\n"
    old, new = header.format(1) + from_other_cluster(NB), header.format(2) + NB
    with pytest.raises(BadInput, match="two different clusters"):
        read(old, new)
    read(header.format(1) + NB, new)


def test_inputs_with_shared_name_or_address_are_accepted() -> None:
    """Any overlap is enough. A pod listing without addresses cannot conflict with a status."""
    read(from_other_cluster(POD_TABLE), from_other_cluster(NB), from_other_cluster(SB))
    read(NB, SB.replace(ADDRESSES["ctl-a"], "10.44.0.99"))
    short = re.sub(r"(?m)(?<=12d).*|(?<=AGE).*", "", POD_TABLE)
    read(short, f"$ kubectl exec {PODS['ctl-a']} -- ovn-appctl cluster/status OVN_Northbound\n{NB}")
    read(NB, short)


def test_statuses_that_match_no_pod_are_rejected_with_query_that_names_pods() -> None:
    for order in permutations((POD_TABLE, from_other_cluster(NB), from_other_cluster(SB))):
        for partly in (True, False):
            with pytest.raises(BadInput, match="two different clusters") as caught:
                read(*order, partly=partly)
            assert query_all_statuses(Database.NB, "kube-system") in caught.value.todo

"""Measure when one wiped disk loses rows during a replacement, for each old node and each initial leader.

The first figure is the time in a run without faults during which a leader is first in its own NODE_IPS. It
leaves out a node whose wipe also loses rows before the change. With ``--rehearse``, the second figure is the window of
the added risk that a rehearsal of the fault ``wipe`` reports, which includes the elections.
"""

import argparse
from contextlib import closing
from itertools import pairwise, product

from harness import ClusterSpec, rehearse
from harness.cluster import DATABASES
from harness.cluster.nb_leader import node_ips_of
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RehearsalRun
from harness.report.rehearsal.json_data import rehearsal_data


def measure_fault_free(case: Case) -> str:
    views, tape = [], case.tape()
    with closing(open_lab(case, tape=tape)) as lab:
        run = RehearsalRun(case, lab, tape)
        run.send_views_to(views.append)
        run.execute()
        summary = run.summary(0.0)

    def find_exposed(view) -> set[str]:
        pods = (view.central_pod(leader[0]) for leader in map(view.leader, DATABASES) if leader)
        return {pod.node for pod in pods if pod is not None and node_ips_of(pod)[0] == pod.address}

    before = find_exposed(views[0])
    seconds = sum(later.at - view.at for view, later in pairwise(views) if find_exposed(view) - before)
    duration = views[-1].at - views[0].at
    return f"{summary.verdict.value} in {duration:.0f} s, stall {max(summary.stalls):.1f} s, exposed {seconds:.0f} s"


def measure_rehearsal(case: Case) -> str:
    with closing(open_lab(case)) as lab:
        plan = build_plan(case.request, lab.view(), lab.files)
    data = rehearsal_data(rehearse(plan, cluster=case.spec, faults=["wipe"], seed=case.seed))
    risk = next((risk for risk in data["addedRisks"] if risk["damage"] == "lost-rows"), {"runs": 0, "windowSeconds": 0})
    return f"; {risk['runs']} of {data['runs']} wipes lose rows, in a window of {risk['windowSeconds']:.0f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rehearse", action="store_true")
    parser.add_argument("--seed", type=int)
    options = parser.parse_args()
    *members, spare = ClusterSpec(spares=1).node_names()
    for old, leader in product(members, repeat=2):
        spec = ClusterSpec(spares=1, leaders=(leader, leader))
        case = Case(PlanRequest("guarded", "replace", old, spare), spec, seed=options.seed)
        figures = measure_fault_free(case) + (measure_rehearsal(case) if options.rehearse else "")
        print(f"old node {members.index(old) + 1}, leader {members.index(leader) + 1}: {figures}", flush=True)


if __name__ == "__main__":
    main()

"""Settings and runbooks for the tests of the gate."""

from collections.abc import Iterator
from contextlib import closing

from ci.pinned import V1_17_6
from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.executors import create
from harness.export.markdown import render_runbook
from harness.gate.cluster_matrix import NEW, VERSION_PROFILES, ClusterVariant
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject, subjects_from_file
from harness.procedures import guarded
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.runbooks import lint, reader
from harness.runbooks.lint import LintFinding

OLD_NODE = "kube-ovn-control-plane3"
SINGLE_RUN = GateSettings(budget=None, runs=1, max_real_replays=0, profiles=VERSION_PROFILES[:1])
UPSTREAM = """\
```
# kubectl -n kube-system get pod -o wide | grep central
ovn-central-6bf58cbc97-2cdhg   1/1   Running   0   21m   172.18.0.3   a   <none>   <none>
ovn-central-6bf58cbc97-crmfp   1/1   Running   0   21m   172.18.0.5   b   <none>   <none>
ovn-central-6bf58cbc97-lxmpl   1/1   Running   0   21m   172.18.0.4   c   <none>   <none>
kubectl ko nb backup
kubectl ko sb backup
kubectl ko nb kick <ID>
kubectl ko nb status
kubectl ko sb kick <ID>
kubectl ko sb status
kubectl label node b kube-ovn/role-
kubectl wait pod/<POD> --for=condition=Ready=false
kubectl scale deployment ovn-central --replicas=2
kubectl set env deployment/ovn-central NODE_IPS=172.18.0.3,172.18.0.4
kubectl rollout status deployment/ovn-central
```
"""
"""A runbook that kicks before it updates NODE_IPS, which makes the leader delete its database on some releases."""


def upstream(name: str = "change.md") -> Subject:
    (subject,) = subjects_from_file(UPSTREAM.encode(), name, sizes=(5,))
    return subject


def exported(members: int = 3, versions: Versions = V1_17_6) -> bytes:
    """Return the runbook that ``ovnswap plan remove -o md`` exports."""
    with closing(create("sim", ClusterSpec(members=members, spares=1, versions=versions))) as lab:
        view = lab.view()
        plan = guarded.remove(view, OLD_NODE)
        return render_runbook(plan, plan.forecast(view), view).encode()


def succeed(case: Case) -> RunSummary:
    return RunSummary(case, Verdict.DONE, (), ("done",), (0.0, 0.0), 0.0, 0.0, 1, (), "", 0.0)


def lint_parsable_parts(data: bytes, name: str) -> Iterator[LintFinding]:
    """Yield the lint findings for the parts of a program that can be parsed. Only a run can check the rest."""
    for inferred in reader.infer_clusters(data, name):
        view = Subject.view(
            ClusterVariant(inferred.spec.members, NEW, False, inferred.spec.versions, base=inferred.spec)
        )
        procedures = reader.read_runbook(data, name, view, inferred.node, lab=True)
        all_findings = lint.lint(next(procedure for procedure in procedures if procedure.line == inferred.line), view)
        yield from (finding for finding in all_findings if finding.rule not in lint.LINE_RULES)

"""The releases, and the plans that ``tests/support/record_release.py`` records from each one."""

OLD_NODE = "kube-ovn-control-plane2"
THIRD, SPARE = "kube-ovn-control-plane3", "kube-ovn-control-plane4"
LOST = f"--initial-fault node-loss@{OLD_NODE} --initial-fault node-loss@{THIRD}"
NEW = "--kubernetes 1.28 --kube-ovn v1.14.0 --ovs 3.5"
PLANS = {
    "49d622e": {
        "remove": f"remove {OLD_NODE}",
        "remove-one-of-two": f"remove {OLD_NODE} --accept-stall --members 2",
        "remove-one-of-four": f"remove {OLD_NODE} --members 4",
        "add": f"add {SPARE}",
        "replace": f"replace {OLD_NODE} --with {SPARE}",
        "replace-on-a-new-release": f"replace {OLD_NODE} --with {SPARE} {NEW}",
        "documented-remove": f"remove {OLD_NODE} --procedure documented",
        "documented-add": f"add {SPARE} --procedure documented",
        "documented-replace": f"replace {OLD_NODE} --with {SPARE} --procedure documented",
    },
    "56302ce": {
        "remove-from-kubernetes": f"remove {OLD_NODE} --from-kubernetes",
        "replace-a-dead-one": f"replace {OLD_NODE} --with {SPARE} --initial-fault node-loss@{OLD_NODE}",
        "readdress": f"readdress {OLD_NODE} --initial-fault new-address@{OLD_NODE}",
        "repair": f"repair {OLD_NODE} --initial-fault nb-deleted@{OLD_NODE}",
        "repair-an-empty-one": f"repair {OLD_NODE} --initial-fault wipe@{OLD_NODE}",
        "repair-a-kicked-one": f"repair {OLD_NODE} --initial-fault kicked@{OLD_NODE}",
        "recover": f"recover --gone {OLD_NODE} --gone {THIRD} {LOST}",
        "restore": "restore nb.backup",
        "documented-repair": f"repair {OLD_NODE} --procedure documented --initial-fault nb-deleted@{OLD_NODE}",
        "documented-recover": f"recover --procedure documented {LOST}",
    },
    "c1bc667d": {"remove-and-mend": f"remove {OLD_NODE} --reconcile --members 5 --initial-fault kicked@{OLD_NODE}"},
    "10adf100": {},
    "ea76eb52": {},
    "8a8cce71": {},
    "c5d3f6db": {},
    "27174e87": {},
    "cf195cf1": {},
    "9e01bee8": {},
    "60444799": {},
    "9cfdd15a": {},
    "892d0c0a": {},
}
"""For each release, the arguments of ``ovnswap plan`` for the kinds of plan that it introduced."""
RELEASES = tuple(PLANS)
PLAN_ARGUMENTS = {name: arguments for plans in PLANS.values() for name, arguments in plans.items()}
SAVED = [(commit, name) for at, commit in enumerate(RELEASES) for first in RELEASES[: at + 1] for name in PLANS[first]]

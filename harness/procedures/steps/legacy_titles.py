"""Recognize the step titles of earlier releases.

Users' scripts pass titles to ``--until``, and the run records on a cluster quote them. When you reword a title, add its
previous form here. Plans, journals and exported runbooks need no entry, because they store steps as data.
"""

# dialect: skip-file

from __future__ import annotations

from collections.abc import Sequence

from harness.procedures.steps.base import Step

LEGACY_HEADINGS = {
    "AwaitClients": "await {0.workload} on live nodes",
    "AwaitNotReady": "await NotReady on {0.node}",
    "AwaitPodOn": "await a pod on {0.node}",
    "AwaitReturn": "see whether {0.node} comes back by itself",
    "AwaitVoter": "await {0.node}'s vote in nb and sb",
    "CompareBackup": "compare the backup with {0.database} as it is",
    "FoundCluster": "found {0.database} anew from the copy on {0.node}",
    "KeepPodForLast": "keep {0.node}'s pod for last",
    "KickSilent": "kick who is silent from {0.database}",
    "Label": "label {0.node}",
    "Leave": "{0.address} leaves {0.database}",
    "MakeRoom": "scale {0.workload} to {0.replicas}, which rolls a pod",
    "RemoveChassis": "take {0.node}'s chassis out of sb",
    "ResetAgents": "let ovn-controller read sb from its beginning",
    "RestoreBackup": "replace {0.database}'s rows by the backup",
    "RolloutStatus": "await rollout of {0.workload}",
    "SetAside": "set {0.database}'s files on {0.node} aside",
    "SetEnv": "{0.variable} of {0.workload}",
    "SetMinReadySeconds": "minReadySeconds {0.seconds}",
    "SetOldAside": "set {0.database}'s files on {0.node} aside",
    "Unlabel": "unlabel {0.node}",
    "UseConverted": "put the converted {0.database} in place on {0.node}",
}
"""The previous :attr:`Step.heading` of each step class whose title has changed."""


def format_legacy_title(step: Step) -> str:
    """Return the title of ``step`` in earlier releases, which is its current title if that has not changed."""
    heading = LEGACY_HEADINGS.get(type(step).__name__)
    return step.title if heading is None else heading.format(step)


def find_step_number(steps: Sequence[Step], text: str) -> int | None:
    """Return the number of the last step whose title matches ``text``, ignoring case, or None if there is none.

    A whole title takes precedence over part of a title. Among partial matches, legacy titles take precedence, so that
    an existing script keeps stopping after the same step.
    """
    text = text.casefold()
    legacy = [format_legacy_title(step).casefold() for step in steps]
    current = [step.title.casefold() for step in steps]
    matches = (
        [number for number, titles in enumerate(zip(legacy, current, strict=True), 1) if text in titles]
        or [number for number, title in enumerate(legacy, 1) if text in title]
        or [number for number, title in enumerate(current, 1) if text in title]
    )
    return matches[-1] if matches else None


def is_step_named_in(step: Step, message: str) -> bool:
    """Return whether a stored error message reports on ``step`` as ``TITLE: DETAIL``, with either of its titles."""
    return any(f"{title}: " in message for title in (step.title, format_legacy_title(step)))

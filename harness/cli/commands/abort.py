"""``ovnswap abort``: stop a run where the cluster may be left, or undo it."""

from __future__ import annotations

from dataclasses import replace

import click

from harness.cli.commands.resume import close, on_a_cluster
from harness.cli.help_text import SectionCommand
from harness.cli.inputs import kubeconfig as cluster
from harness.cli.options.common import acceptance_options
from harness.cli.options.procedure import continue_with_option, request_to_continue
from harness.cli.options.run import Run
from harness.cli.options.values import ClusterOptions
from harness.cli.output import say
from harness.cluster import ClusterView
from harness.cluster.run_record import user
from harness.errors import NothingToDo, OvnswapError, Refused, StoppedSafe
from harness.operations import apply as operate
from harness.operations.execution import conclude
from harness.operations.history import describe, last_left, reverse, ways_on
from harness.procedures.plan import Plan
from harness.procedures.request import Wanted, make
from harness.report.run_outcome import Outcome

RESTS = "the cluster may be left as it is"


@click.command(cls=SectionCommand)
@click.option("--back", is_flag=True, help="Go back to the members that there were before the run.")
@continue_with_option
@acceptance_options
@on_a_cluster
def abort(
    context: click.Context, /, back: bool, procedure: str | None, accept_stall: bool, mend: bool, **_: object
) -> None:
    """Bring a run on a real cluster to its nearest safe point; with --back, undo it.

    A run that is under way, on whatever machine, is asked to stop there. One that was cut off is carried on until the
    cluster may be left as it is. A way back that was cut off is finished by the same command.
    """
    options = ClusterOptions.of(context.params)
    with cluster.opened(options) as executor:
        from harness.executors.kube import lease

        holder = lease.read(executor.api, executor.installation.namespace)
        if holder is not None and holder.at_work:
            lease.ask_to_stop(executor.api, executor.installation.namespace, holder.run_id, user())
    if holder is not None and holder.at_work:
        say(f"asked to stop: {holder.words()}")
        more = "; when it has stopped: ovnswap abort --back" if back else ""
        say(f"it looks for this every 15 s, and stops at its next safe point: ovnswap status tells{more}")
        return
    how = Run.of(context)
    with operate.session(options, how) as work:
        record = last_left(work)
        recorded = request_to_continue(record, procedure, "abort --back" if back else "abort")
        goes_on = back and record.back
        does = "goes on with the way back" if goes_on else "undoes" if back else "brings to a safe point"
        say(f"{does}: {describe(record)}")
        try:
            outcome = None
            if goes_on:
                wanted = replace(recorded, accept_stall=accept_stall or record.accept_stall, mend=mend)
                outcome = work.carry_out(wanted, patience=operate.SETTLES_IN, back=True)
            elif back:
                outcome = _go_back(work, recorded, replace(reverse(record, accept_stall), mend=mend))
            if outcome is None:  # if the cluster may be left at once, there is no plan to show and to agree to
                plan = make(recorded, now := work.executor.view(), work.executor.files)
                if not plan.refusals and plan.may_rest(now):
                    say(f"{RESTS}; {ways_on(record)}")
                    return
            outcome = outcome or work.carry_out(
                recorded,
                ends=lambda view, plan: plan.may_rest(view),
                until=RESTS,
                patience=operate.SETTLES_IN,
                back=record.back,
            )
        except NothingToDo as done:
            say(f"nothing is left to do: {done.seen}")
            close(work, record)
            return
    if isinstance(outcome.error, StoppedSafe):
        say(f"{outcome.error.seen}; {ways_on(record)}")
        return
    conclude(context, outcome, how)


def _go_back(work: operate.Session, forward: Wanted, back: Wanted) -> Outcome:
    """From some states there is no way back: such a run first goes on until there is one.

    Raises :class:`Refused` where none comes, as the node that would return does not run."""

    def is_open(view: ClusterView, _plan: Plan | None = None) -> bool:
        try:
            return not make(back, view, work.executor.files).refusals
        except OvnswapError as error:
            return isinstance(error, NothingToDo)

    if not is_open(view := work.executor.view()):
        returns = view.node(back.spare or back.node) if back.verb != "remove" else None
        if returns is not None and not returns.ready:
            seen = f"{forward.words} can't be undone: {returns.name} is not Ready"
            todo = f"start {returns.name} again, then: ovnswap abort --back; or finish the run: ovnswap resume"
            raise Refused(seen, why="it would have to come back as a member", todo=todo)
        say("from here there is no way back: it first goes on until there is one")
        until = "there is a way back from here"
        outcome = work.carry_out(forward, ends=is_open, until=until, patience=operate.SETTLES_IN)
        if not isinstance(outcome.error, StoppedSafe):
            return outcome
    return work.carry_out(back, back=True)

"""Command-line handling of procedures that users write in Python.

Such a procedure is named as ``package.module:function``, either with ``--procedure`` or in place of an operation such
as ``remove``.

Only this module, ``ovnswap gate`` and :mod:`harness.operations.changes` turn a name into code that can be imported.
"""

import re
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import click

from harness.cli.options.common import ProcedureName
from harness.errors import BadInput
lazy from harness.procedures.custom.python_procedure import VERBS, PythonProcedure
lazy from harness.procedures.plan import BUILT_IN, is_guarded, is_python_procedure
lazy from harness.procedures.request import PlanRequest

continue_with_option = click.option(
    "--procedure",
    type=ProcedureName("guarded"),
    metavar="guarded|MODULE:FUNCTION",
    help="Plan the remaining steps with this procedure. Required if the run used a Python procedure.",
)
"""The ``--procedure`` option of the commands that continue a recorded run."""


def check_not_file_reference(argument: str) -> None:
    """Reject a Python procedure that is named by its file path instead of its module.

    For ``procs/ours.py:remove``, raise :class:`BadInput` and suggest ``procs.ours:remove``.
    """
    match = re.fullmatch(r"(?:\./)?([\w/]+\.py|\w+/[\w/]+):(\w+)", argument)
    if match and not Path(argument).exists() and Path(match[1]).with_suffix(".py").is_file():
        module = match[1].removesuffix(".py").strip("/").replace("/", ".")
        why = "a procedure is named by its module, relative to the current directory"
        raise BadInput(f"invalid procedure {argument}", why=why, todo=f"use {module}:{match[2]}")


def expand_procedure_argument(args: list[str], commands: Iterable[click.Command]) -> list[str]:
    """Rewrite ``module:function NODE [--verb VERB]`` as ``VERB NODE --procedure module:function``.

    Only the first positional argument is considered, so an option value such as ``--context user:admin`` is never
    imported. ``commands`` are the subcommands, which define the options that take a value.
    """
    options = (param for command in commands for param in command.params if isinstance(param, click.Option))
    takes_value = {"--verb", *(flag for option in options if not option.is_flag for flag in option.opts)}
    rest, name, verb = list[str](), None, ""
    remaining = iter(args)
    for word in remaining:
        if word == "--verb" or word.startswith("--verb="):
            verb = word.partition("=")[2] or next(remaining, "")
        elif word in takes_value:
            rest += [word, *([value] if (value := next(remaining, None)) is not None else [])]
        elif name is None and not word.startswith("-"):
            name = word
        else:
            rest.append(word)
    if name is None or Path(name).is_file():
        return args
    check_not_file_reference(name)
    module, _, function = name.partition(":")
    if module in BUILT_IN and function in VERBS:
        name, verb = module, verb or function
    elif is_python_procedure(name):
        verb = PythonProcedure.from_argument(name).resolve_verb(verb)
    else:
        return args
    if any(word.partition("=")[0] == "--procedure" for word in rest):
        raise BadInput("two procedures were specified", todo="remove --procedure")
    return [verb, "--procedure", name, *rest]


def bind_procedure(request: PlanRequest) -> PlanRequest:
    """Return the plan request ``request`` with its Python procedure imported, if it names one.

    Raise :class:`BadInput` if the request has options that the procedure does not support.
    """
    if request.defer_ovs_restart and not is_guarded(request.procedure):
        raise BadInput(f"the {request.procedure} procedure always restarts ovs-ovn", todo="remove --defer-ovs-restart")
    if request.fewest_restarts and not is_guarded(request.procedure):
        raise BadInput(f"the {request.procedure} procedure has a fixed order", todo="remove --fewest-restarts")
    if not is_python_procedure(request.procedure):
        return request
    function = PythonProcedure.from_argument(request.procedure)
    accepts_options = function.accepts_options(function.resolve_verb(request.verb))
    if request.from_kubernetes:
        raise BadInput("--from-kubernetes is not supported with a Python procedure", todo="remove the option")
    if not accepts_options and (request.reconcile or request.at_once or request.defer_ovs_restart):
        problem = f"{function} does not accept --reconcile, --ovs-batch-size or --defer-ovs-restart"
        raise BadInput(problem, why="it has no options parameter", todo="add the parameter, or remove the option")
    return replace(request, function=function)

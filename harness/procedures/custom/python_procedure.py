"""Procedures written in Python by the user, referenced as ``package.module:function``.

Plans, journals and run records store only the reference as a string, and a string is never imported. Code is imported
only through a :class:`PythonProcedure`, which is created from the command line and is never read from a file.
"""

import inspect
import json
import sys
import traceback
from annotationlib import Format
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stdout
from dataclasses import dataclass, replace
from importlib import import_module, invalidate_caches
from pathlib import Path
from typing import TYPE_CHECKING, override

from harness.cluster import ClusterView
from harness.cluster.procedure_names import PlanVerb
from harness.errors import BadInput, ExitCode, OvnswapError, StepFailed
from harness.procedures import steps
from harness.procedures.plan import PYTHON_REFERENCE, Plan, load
from harness.procedures.steps import Step
from harness.procedures.steps.arguments import InvalidStepArgument
from harness.procedures.steps.base import require_database_directory, set_origin
from harness.util.shipped import PACKAGE
from harness.util.timeout import Stuck, interrupt_if_stuck

if TYPE_CHECKING:
    from harness.procedures.membership import PlanOptions

VERBS = ("remove", "add", "replace")
"""The membership changes that a Python procedure can implement."""

HOW_TO_PAGE = "see ovnswap explain python-plans"


class ProcedureError(OvnswapError):
    """A Python procedure cannot be imported, raised an exception or returned an invalid plan.

    This is not a :class:`BadInput`, because ``ovnswap gate`` skips a cluster when planning raises that error. A broken
    procedure would then go unnoticed.
    """

    exit_code = ExitCode.USAGE


class ProcedureNotNamed(BadInput):
    """A stored plan or run refers to a Python procedure that the user did not name on the command line."""


def infer_verb(function: str) -> str:
    """Return the operation that a function name contains, such as ``remove`` in ``remove_slowly``.

    Return "" unless the name contains exactly one operation.
    """
    verbs = [verb for verb in VERBS if verb in function.split("_")]
    return verbs[0] if len(verbs) == 1 else ""


@dataclass(frozen=True, slots=True)
class PythonProcedure:
    """A function that the user named, and the directory to import it from.

    The object holds only strings, so it can be sent to a worker process, which imports the function itself.
    """

    module: str
    function: str
    directory: str

    @override
    def __str__(self) -> str:
        return f"{self.module}:{self.function}"

    @classmethod
    def from_argument(cls, argument: str) -> PythonProcedure:
        """Parse a command-line argument. Do not call this with a name that comes from a file or from the cluster."""
        if not PYTHON_REFERENCE.fullmatch(argument):
            raise BadInput(f"invalid procedure {argument!r}", todo="use the form package.module:function")
        module, _, function = argument.partition(":")
        return cls(module, function, str(Path.cwd()))

    def resolve_verb(self, requested: str = "") -> str:
        """Return the operation to plan, such as ``remove``: ``requested``, or else the one in the function's name.

        Raise :class:`BadInput` if it is invalid.
        """
        if requested and requested not in VERBS:
            raise BadInput(f"a Python procedure cannot {requested}", todo=f"use {self} with {', '.join(VERBS)}")
        if verb := requested or infer_verb(self.function):
            return verb
        why = "the function name must contain exactly one of remove, add and replace"
        raise BadInput(f"cannot infer the verb of {self}", why=why, todo=f"add --verb {'|'.join(VERBS)}")

    def load(self) -> Callable[..., object]:
        """Import the module and return the function. Raise :class:`ProcedureError` if that fails."""
        try:
            with redirect_stdout(sys.stderr):  # Keep a print() in the user's code out of JSON output.
                module = sys.modules.get(self.module)
                if module is None:
                    with _prepend_import_path(self.directory), self._end_if_stuck():
                        module = import_module(self.module)
        except (Exception, SystemExit) as error:
            todo = "fix the module, or install what it imports"
            if isinstance(error, ModuleNotFoundError) and f"{self.module}.".startswith(f"{error.name}."):
                todo = f"run ovnswap in the directory that contains {self.module.replace('.', '/')}.py"
            raise ProcedureError(
                f"cannot import {self.module}", why=self._describe_exception(error), todo=todo
            ) from error
        function: object = getattr(module, self.function, None)
        if not callable(function):
            why = f"the module was loaded from {getattr(module, '__file__', None) or 'a directory'}"
            raise ProcedureError(f"function {self.function} not found in {self.module}", why=why, todo="check the name")
        return function

    def accepts_options(self, verb: str) -> bool:
        """Return whether the function takes ``options``. Raise :class:`ProcedureError` for an invalid signature."""
        required = ("view", "old", "new") if verb == PlanVerb.REPLACE else ("view", "name")
        function = self.load()
        for parameters in ((*required, "options"), required):
            try:
                inspect.signature(function, annotation_format=Format.FORWARDREF).bind(*parameters)
            except TypeError, ValueError:
                continue
            return parameters != required
        todo = f"define it as {self.function}({', '.join(required)}, options)"
        raise ProcedureError(f"{self} has the wrong signature for {verb}", todo=todo)

    def call(self, verb: str, view: ClusterView, nodes: tuple[str, ...], options: PlanOptions) -> Plan:
        """Call the function and return its plan, labelled with this procedure's name.

        An :class:`OvnswapError` from the function is passed on. Any other failure raises :class:`ProcedureError`.
        """
        arguments = (view, *nodes, options) if self.accepts_options(verb) else (view, *nodes)
        try:
            with redirect_stdout(sys.stderr), self._end_if_stuck():
                result = self.load()(*arguments)
        except OvnswapError:
            raise
        except InvalidStepArgument as error:
            seen = f"{self}: {error.seen}{self._describe_location(error)}"
            raise ProcedureError(seen, todo=error.todo) from error
        except (Exception, SystemExit) as error:
            todo = "fix the function; ovnswap --debug shows the traceback"
            raise ProcedureError(f"{self} raised {self._describe_exception(error)}", todo=todo) from error
        if not isinstance(result, Plan):
            seen = f"{self} returned {type(result).__name__} instead of a Plan"
            raise ProcedureError(seen, todo=f"return a harness.Plan; {HOW_TO_PAGE}")
        with self.report_validation_errors():
            return _normalize(replace(result, procedure=str(self)), view)

    @contextmanager
    def report_validation_errors(self) -> Iterator[None]:
        """Convert any exception in the ``with`` block to a :class:`ProcedureError` that reports an invalid plan."""
        try:
            yield
        except Exception as error:
            why = error.seen if isinstance(error, OvnswapError) else self._describe_exception(error)
            todo = f"{error.todo}; {HOW_TO_PAGE}" if isinstance(error, StepFailed) else HOW_TO_PAGE
            raise ProcedureError(f"{self} returned an invalid plan", why=why, todo=todo) from error

    @contextmanager
    def _end_if_stuck(self) -> Iterator[None]:
        try:
            with interrupt_if_stuck():
                yield
        except Stuck as stuck:
            raise Stuck(f"{self} was still running{self._describe_location(stuck)}") from None

    def _describe_exception(self, error: BaseException) -> str:
        """Format an exception as one line, with the innermost location in the user's code."""
        text = " ".join(f"{type(error).__name__}: {error}".split()).removesuffix(":")[:300]
        return text + self._describe_location(error)

    def _describe_location(self, error: BaseException) -> str:
        """Return `` at FILE:LINE`` for the innermost frame of ``error`` in the user's code, or "" if there is none."""
        for frame in reversed(traceback.extract_tb(error.__traceback__)):
            path = Path(frame.filename)
            is_library = path.is_relative_to(PACKAGE) or "site-packages" in path.parts
            if path.is_relative_to(self.directory) and not is_library:
                return f" at {path.relative_to(self.directory)}:{frame.lineno}"
        return ""


@contextmanager
def _prepend_import_path(directory: str) -> Iterator[None]:
    """Put ``directory`` first in ``sys.path`` for one import, and leave it last afterwards.

    The procedure can then still import its own modules lazily, but they cannot shadow ovnswap's dependencies.
    The import writes no bytecode, so that the user's working tree stays unchanged.
    """
    previous_setting, sys.dont_write_bytecode = sys.dont_write_bytecode, True
    sys.path.insert(0, directory)
    invalidate_caches()
    try:
        yield
    finally:
        sys.dont_write_bytecode = previous_setting
        if directory in sys.path:
            sys.path.remove(directory)
        if directory not in sys.path:
            sys.path.append(directory)


def _normalize(plan: Plan, view: ClusterView) -> Plan:
    """Return the plan after serializing and loading it, so that it behaves the same way as a saved copy.

    Raise :class:`BadInput` for a step class that is not built in, because loading it would require the user's code.
    """
    plan = replace(plan, steps=tuple(plan.steps))
    for number, step in enumerate(plan.steps, 1):
        if not isinstance(step, Step) or not type(step).__module__.startswith(f"{steps.__name__}."):
            raise BadInput(
                f"step {number} is a {type(step).__name__}, not an instance of a class in harness.procedures.steps; "
                "to run your own program, use steps.RunCommand"
            )
    loaded = load(json.dumps(plan.as_dict()), "the result")
    for number, (step, original) in enumerate(zip(loaded.steps, plan.steps, strict=True), 1):
        set_origin(step, original.origin)
        require_database_directory(step, view)
        if not (step.title and step.commands(view) is not None):
            raise BadInput(f"step {number} cannot be displayed")
    return replace(loaded, bound=None, lab=None)

"""Format the gate's results as JUnit XML, with one suite per subject and test cases for lint and each stage."""

import re
from collections.abc import Mapping, Sequence
from xml.etree import ElementTree

from harness.errors import OvnswapError
from harness.gate.report.text import (
    format_accepted_failures,
    format_failure_headline,
    format_location,
    format_real_replay,
    format_step_changes,
    verdict_line,
)
from harness.gate.result import FailureMode, GateResult
from harness.rehearsal.replay import format_replay
from harness.report.rehearsal.text import event_log_lines, explanation_lines
from harness.util.phrases import count_noun

_ILLEGAL_XML_CHARACTERS = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd]")
"""Characters that are replaced to keep the output valid XML 1.0."""


def format_junit(
    results: Sequence[GateResult],
    programs: Mapping[str, str] = frozendict(),
    *,
    errors: Mapping[str, OvnswapError] = frozendict(),
) -> str:
    """Return the JUnit XML report. ``programs`` maps each program that ran to its failure text, or "" if it passed.

    ``errors`` has the error for each file that could not be evaluated.
    """
    root = ElementTree.Element("testsuites", name="ovnswap gate")
    for result in results:
        root.append(_build_suite(result))
    for name, error in errors.items():
        root.append(_build_error_suite(_sanitize_xml(name), _sanitize_xml(str(error))))
    for name, failure_text in programs.items():
        counts = {"tests": "1", "failures": str(int(bool(failure_text))), "errors": "0", "skipped": "0"}
        suite = ElementTree.SubElement(root, "testsuite", {"name": _sanitize_xml(name), **counts})
        case = ElementTree.SubElement(suite, "testcase", classname=_sanitize_xml(name), name="run as it is")
        if failure_text:
            ElementTree.SubElement(
                case, "failure", message=_sanitize_xml(failure_text.partition("\n")[0])
            ).text = _sanitize_xml(failure_text)
    ElementTree.indent(root)
    return '<?xml version="1.0" encoding="UTF-8"?>\n' + ElementTree.tostring(root, encoding="unicode") + "\n"


def _build_error_suite(name: str, message: str) -> ElementTree.Element:
    suite = ElementTree.Element("testsuite", name=name, tests="1", failures="0", errors="1", skipped="0")
    case = ElementTree.SubElement(suite, "testcase", classname=name, name="evaluate")
    ElementTree.SubElement(case, "error", message=message)
    return suite


def _build_suite(result: GateResult) -> ElementTree.Element:
    text = "\n".join(
        f"{finding.file}:{finding.line}: {finding.rule}: {finding.seen} ({finding.why}) -> {finding.fix}"
        for finding in result.errors
    )
    cases = [_build_case(result, "lint", count_noun(len(result.errors), "error") if result.errors else "", text, 0.0)]
    for stage in result.stages:
        failures = [failure for failure in result.failures if stage.name in failure.stages]
        text = "\n\n".join(_failure_text(result, failure) for failure in failures)
        message = f"{stage.failed_runs} of {count_noun(stage.total_runs - stage.exempt_runs, 'run')} failed"
        cases.append(
            _build_case(
                result, f"{stage.name}: {stage.description}", message if failures else "", text, stage.cpu_seconds
            )
        )
        if not stage.total_runs:
            ElementTree.SubElement(cases[-1], "skipped", message="this stage had no runs")
    if result.has_unaccepted_waiver:
        cases.append(_build_case(result, "waiver", result.waiver_description, "", 0.0))
    for gap in result.gaps:
        cases.append(_build_case(result, f"untested: {gap.description}", "", "", 0.0))
        ElementTree.SubElement(cases[-1], "skipped", message=_sanitize_xml(gap.description))
    if result.baseline_name:
        cases.append(
            _build_case(
                result,
                f"no worse than {result.baseline_name}",
                "; ".join(result.regressions),
                "\n".join(result.regressions),
                0.0,
            )
        )
        ElementTree.SubElement(cases[-1], "system-out").text = _sanitize_xml("\n".join(format_step_changes(result)))
    failed = sum(case.find("failure") is not None for case in cases)
    skipped = sum(case.find("skipped") is not None for case in cases)
    counts = {"tests": str(len(cases)), "failures": str(failed), "errors": "0", "skipped": str(skipped)}
    suite = ElementTree.Element("testsuite", {"name": _sanitize_xml(result.subject.label), **counts})
    suite.set("time", f"{result.seconds:.1f}")
    if result.subject.file:  # Jenkins' junit-10.xsd allows this attribute on a suite, but not on a test case.
        suite.set("file", _sanitize_xml(result.subject.file))
    suite.extend(cases)
    output = "\n".join([verdict_line(result), *format_accepted_failures(result)])
    ElementTree.SubElement(suite, "system-out").text = _sanitize_xml(output)
    return suite


def _failure_text(result: GateResult, failure: FailureMode) -> str:
    heading = f"{format_location(result, failure.line, failure.file)}: {format_failure_headline(failure)}"
    return "\n".join(
        [
            heading,
            *explanation_lines(failure.shortest_run),
            f"on {failure.variant.description}:",
            *event_log_lines(failure.shortest_run),
            *format_real_replay(failure),
            f"replay: {format_replay(failure.shortest_run)}",
        ]
    )


def _build_case(result: GateResult, name: str, failure: str, text: str, seconds: float) -> ElementTree.Element:
    case = ElementTree.Element("testcase", classname=_sanitize_xml(result.subject.label), name=_sanitize_xml(name))
    case.set("time", f"{seconds:.2f}")
    if failure:
        ElementTree.SubElement(case, "failure", message=_sanitize_xml(failure)).text = _sanitize_xml(text)
    return case


def _sanitize_xml(text: str) -> str:
    return _ILLEGAL_XML_CHARACTERS.sub("?", text)

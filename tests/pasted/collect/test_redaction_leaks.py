"""Tests that ``--redact`` publishes no unexpected text, wherever that text is in its input."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from harness.cluster.failed_queries import is_container_stopped
from harness.cluster.file_checks import OTHER_CLUSTER, reports_damage
from harness.cluster.raft_status import classify_error
from harness.cluster.tls import parse_chain_check
from harness.errors import BadInput, ExitCode
from harness.pasted.collect.redaction import redact
from harness.pasted.facts import gather_facts
from harness.pasted.transcript import Text
from tests.support.cli import error_message, ovnswap
from tests.support.paths import TRANSCRIPTS_DIR

SECRET = "quokka"
FILE = (TRANSCRIPTS_DIR / "clusters" / "kicked.txt").read_text("utf-8")
NODE_FILES = (TRANSCRIPTS_DIR.parent / "node_files" / "checksum.txt").read_text("utf-8")
HEADER = "# ovnswap cluster file, version 1, with end marker (ovnswap status FILE)\n"
END = "# end of ovnswap cluster file\n"
MARKED = HEADER + FILE.partition("\n")[2].removesuffix(END) + END
EXEC = "$ kubectl -n kube-system exec ovn-central-1 -c ovn-central --"
FOREIGN_LINES = (
    f"HTTPS_PROXY=http://svc:{SECRET}@proxy.example",
    f"# ask {SECRET} for the password",
    f"---- {SECRET} {SECRET} {SECRET} {SECRET} {SECRET}",
    f"$ ssh {SECRET} uptime",
    f"$ kubectl get secret {SECRET} -o json",
    f"{EXEC} env TOKEN={SECRET}",
    f"$ kubectl -n {SECRET} exec {SECRET}-0 -c ovn-central -- sh",
    f"$ kubectl get -n {SECRET} pod -l 'app in ({SECRET}s)' -o json",
    f'{{"kind":"Secret","metadata":{{"name":"a"}},"data":{{"{SECRET}":"{SECRET}"}}}}',
    f'{{"kind":"Pod","metadata":{{"annotations":{{"{SECRET}":"a"}}}}}}',
    f'{{"kind":"Pod","metadata":{{"name":"{SECRET}-0","namespace":"a"}}}}',
    f'{{"kind":"Pod","metadata":{{}},"spec":{{"value":"a b:{SECRET}@c/.{SECRET}s"}}}}',
    f'{{"kind":"Node","metadata":{{"labels":{{"zone":"{SECRET.upper()}"}}}}}}',
    f'{{"kind":"List","items":[{SECRET}',
    f'{{"clientVersion":{{"gitVersion":"v1.32.4-{SECRET}"}},"context":"{SECRET}"}}',
    f"hostname: cp1 {SECRET}",
    f"directory: /home/.{SECRET}/my {SECRET}s",
    f"== ovnnb_db.db.{SECRET}",
    f"Status: {SECRET}",
    f'status: ovsdb error: syntax "{SECRET}": syntax error',
    f"from 10.0.0.1 to 10.0.0.2 port 6641: blocked: {SECRET}",
    f"log: {SECRET}",
    f"error: {SECRET}",
    f"{SECRET}@jump:~$",
    f"Connection to {SECRET} closed.",
    f"```{SECRET}",
    f"end of node files, {SECRET}",
    f"{SECRET} {END}".strip(),
    f"{HEADER.strip()} {SECRET}",
)


def redact_or_refuse(text):
    try:
        return redact(text, "input")
    except BadInput:
        return ""


@pytest.mark.slow
@pytest.mark.parametrize("foreign", FOREIGN_LINES)
def test_redact_hides_foreign_line_at_every_kind_of_position(foreign):
    lines = (MARKED + NODE_FILES).splitlines(keepends=True)
    starts = ("$ date", '{"kind":"Pod"', "Role:", END, "$ ovnswap-node-files", "== ovnsb")
    positions = [next(index for index, line in enumerate(lines) if line.startswith(start)) for start in starts]
    for index in (0, *positions, len(lines)):
        edited = "".join([*lines[:index], f"{foreign}\n", *lines[index:]])
        assert SECRET not in redact_or_refuse(edited).lower(), index


@pytest.mark.slow
@settings(max_examples=60)
@given(st.integers(0, len(MARKED + NODE_FILES)), st.sampled_from(FOREIGN_LINES))
def test_redact_hides_text_that_continues_truncated_file(length, foreign):
    assert SECRET not in redact_or_refuse(f"{(MARKED + NODE_FILES)[:length]} {foreign}\n").lower()


def test_redact_refuses_appended_text_and_names_its_line():
    result = ovnswap("collect", "--redact", "-", stdin=f"{MARKED}$ env\nTOKEN={SECRET}\n")
    assert (result.exit_code, result.stdout) == (ExitCode.USAGE, "")
    assert f"line {MARKED.count('\n') + 1} " in error_message(result)


def test_redact_refuses_note_that_would_break_list_of_objects():
    with pytest.raises(BadInput):
        redact(MARKED.replace("\n]}", f'\n{{"user":"{SECRET}"}}\n]}}', 1), "input")


@pytest.mark.parametrize(
    "appended",
    [
        "collect: done. To analyze the output, run: ovnswap status FILE\n",
        f"Connection to {SECRET} closed.\n",
        "\n\n",
    ],
)
def test_redact_omits_last_messages_of_script_and_ssh(appended):
    assert redact(MARKED + appended, "input") == redact(MARKED, "input")


def test_redact_accepts_its_own_output_and_several_collections():
    once = redact(MARKED + NODE_FILES + MARKED, "input")
    assert once.count(END) == 2
    assert redact(once, "input").count("\n") == once.count("\n")


def test_redact_accepts_file_that_is_truncated_within_object():
    truncated = MARKED[: MARKED.index('"nodeName"') + 15]
    assert redact(truncated, "input").count("\n") == truncated.count("\n")


@pytest.mark.parametrize(
    "message",
    [
        'ovn-appctl: cannot connect to "/var/run/ovn/ovnnb_db.ctl" (No such file or directory)',
        'ovn-appctl: cannot connect to "/var/run/ovn/ovnnb_db.ctl" (Connection refused)',
        'ovn-appctl: cannot connect to "/var/run/ovn/ovnnb_db.ctl" (Permission denied)',
        "unknown cluster",
        '"cluster/status" is not a valid command (use "list-commands" to see a list of valid commands)',
        "ovn-appctl: /var/run/ovn/ovnsb_db.ctl: server returned an error",
        f"ovsdb-tool: /etc/ovn/ovnnb_db.db: record 7 has {SECRET}",
        "ovsdb-tool: /etc/ovn/ovnnb_db.db: record 7 truncates log from 9 to 8 entries",
        f'ovsdb-tool: syntax error: /etc/ovn/ovnsb_db.db: parse error at offset 11 in header line "{SECRET}"',
        "ovsdb-tool: I/O error: /etc/ovn/ovnsb_db.db: error reading 9 bytes starting at offset 4 (End of file)",
        "ovsdb-tool: I/O error: /etc/ovn/ovnsb_db.db: open failed (No such file or directory)",
        "ovsdb-tool: I/O error: /etc/ovn/ovnsb_db.db: open failed (Permission denied)",
        "ovsdb-tool: virtual memory exhausted",
        f"status: /etc/ovn/ovnnb_db.db {OTHER_CLUSTER}",
        "error 20 at 0 depth lookup: unable to get local issuer certificate",
    ],
)
def test_reduced_message_keeps_its_meaning(message):
    def interpret(line):
        error = classify_error(line)
        chain = parse_chain_check(line, "", "", is_future=False)
        return error and error.kind, is_container_stopped(line), reports_damage(line), OTHER_CLUSTER in line, chain

    reduced = redact(f"{HEADER}{EXEC} sh\n{message}\n{END}", "input").splitlines()[2]
    assert SECRET not in reduced
    assert interpret(reduced) == interpret(message)


@pytest.mark.parametrize(("chart", "is_kept"), [("kube-ovn-v2-1.17.6", True), (f"{SECRET}-1.17.6", False)])
def test_redact_keeps_version_of_public_chart_only(chart, is_kept):
    labels = f'"labels":{{"helm.sh/chart":"{chart}"}}'
    text = f'{HEADER}{{"kind":"DaemonSet","metadata":{{{labels}}}}}\n{END}'
    assert (labels in redact(text, "input")) == is_kept


def test_redacted_node_files_keep_gap_in_log():
    unchecked = NODE_FILES[: NODE_FILES.index("log: ")] + "log: gap in the Raft log: the file lacks entry 4\n"
    text = f"{MARKED}{unchecked}end of node files\n"

    def list_problems(text):
        (report,) = gather_facts([Text("input", text)]).node_reports
        return [(problem.name, problem.state) for problem in report.files.problems]

    assert list_problems(redact(text, "input")) == list_problems(text) != []

"""Parsing of pasted kubectl output, terminal logs and collected files into a cluster view.

Start with ``reader.py``, whose docstring lists the stages. The main tests are in ``tests/pasted``.
The parser follows these rules:

- Input is rejected if it is truncated, or lacks a part that other input refers to. The error gives the line and says
  what to paste. ``ovnswap status`` needs only one server's status, and lists the missing input.
- Output of ``collect.sh`` that lacks its end marker blocks every plan and stop, unless a complete collection is at
  least as new. ``ovnswap status`` still reads it, except for the last command.
- If two inputs describe the same thing, the newer one takes precedence. The order comes from timestamps or the output
  of ``date``, from the Raft term for statuses, or else from the position within one input. A leader's report about a
  server overrides that server's own older status.
- If the order is unknown, the less favorable status is used. For two listings, both locations are reported. Of several
  files from ``ovnswap collect``, only the newest is used.
- Inputs are rejected as belonging to different clusters if they share no address, ID or name, even through a third
  input.
- A command that may have changed the cluster (``kick``, ``delete pod``, ``cordon``, ``rm``, a script) makes the earlier
  output stale, and so does the output of such a command. Plans are refused until the stale part is pasted again, and
  ``ovnswap status`` lists what it needs.
- Commands are recognized after any prompt, in ``history`` output and inside sentences. An unknown program counts as a
  change if its command contains a word such as ``stop`` or ``delete``.
- Remarks about the databases, and lines in English or Chinese that mention a fault of a member or its machine, are
  reported at the top of the result. They make "safe to work" conditional. Headings and other tools' tables are ignored.
- A directory listing shows that files exist, but never that a file is absent. That needs the output of
  ``node-files.sh``, which is rejected if it does not match its checksum.
- A file with no recognized content is reported as ``not read:``, and the other files are still used.
- Logs of ovsdb-server and ovn-central describe the past, so they do not replace the statuses and the pod list. Log
  lines that indicate a problem are explained, with the finding ID to pass to ``ovnswap explain``.
"""

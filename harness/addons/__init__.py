"""Optional features that are built on the core. The core and the scenario API do not import them.

- ``pasted`` builds a cluster view from pasted output or a collected file.
- ``lab`` serves a practice cluster to kubectl and other clients.
- ``runbooks`` reads, lints and runs runbooks and scripts.
- ``gate`` gives a CI verdict on a procedure, runbook or script.
- ``controllers`` gives a CI verdict on a controller.
- ``model_checker`` checks Raft membership changes exhaustively, within bounds.
- ``cmdline`` parses shell commands for the other add-ons.

Start with the docstring of the add-on that you need. ``docs/architecture.md`` shows which add-on may import which.
"""

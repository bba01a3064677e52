"""Testing of a controller that changes the members of ovn-central by itself (``ovnswap gate --controller``).

The controller runs in a sandbox against a lab in which machines are added, removed and fail. Start with
``single_run.py``, which runs and checks one such test. ``campaign.py`` combines the runs into a verdict, and
``controller.py`` describes the controller and loads its manifests. The user guide is
``docs/how-to/gate.md``.
"""

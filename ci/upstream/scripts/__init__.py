"""Run Kube-OVN's start script and probe, and compare their outcomes with those of the model in ``fake_kube``.

:mod:`.states` generates the inputs. :mod:`.pod` runs the real scripts next to the servers of :mod:`.servers`, and
:mod:`.model` runs the model. :mod:`.record` stores the real outcomes, and :mod:`.comparison` lists the disagreements.
"""

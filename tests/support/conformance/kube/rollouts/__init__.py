"""Rollouts that run on both a real control plane and fake_kube, with scripted kubelets.

``history.py`` defines the actions and the state that is compared after each of them. ``generator.py`` and ``cases.py``
choose the actions. ``real.py`` runs them, and ``model.py`` checks that fake_kube can produce the same states.
"""

"""Commands that run in the lab's containers and on its nodes.

Start with ``containers.py``, which sets up the environment of a command. ``ovn_tools.py`` implements the OVS and OVN
tools for simulated servers, and ``real.py`` calls the real tools for the ``ovsdb`` backend.
"""

"""The planner's search for the order of a change, and the model that it searches. Read the modules in this order:

* ``model``: the state, the commands and their costs, and the change to make.
* ``kubernetes``: how Kubernetes and the servers react to a command.
* ``moves``: the commands that are possible in a state.
* ``rules``: the commands that the guarded procedure allows, with the reason for each rule.
* ``from_view``: the model's initial state for a real cluster.
* ``search``: the search for the best order.
* ``to_steps``: the conversion of that order to the steps of a plan.
"""

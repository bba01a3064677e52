"""The errors at which the simulated operator stops although no fault was injected.

The interpreter and the sandbox share these patterns, so they are valid both in Python and as POSIX extended regular
expressions.
"""

CHANGING_COMMAND = (
    "^(helm( .*)? (upgrade|rollback)|kubectl( -[^ ]+( [^ -][^ ]*)?)* (annotate|apply|cordon|create|delete|drain|label|"
    "patch|replace|scale|set|uncordon|rollout( .*)? (pause|restart|resume|undo))) "
)
"""A command line that changes an API object."""
TOLERATED_ERROR = "NotFound|not found|does not exist|[Nn]o such file|[Aa]lready|is not paused"
"""An error that is not a rejection. Either the change was already made, or the lab lacks one of the user's objects or
files, which the gate reports separately."""

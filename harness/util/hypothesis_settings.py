"""Adjust the Hypothesis settings of a single property test that creates clusters."""

from collections.abc import Callable
from datetime import timedelta

# Hypothesis has no public way to change the settings of a decorated test. Its own pytest plugin uses this attribute.
SETTINGS_ATTRIBUTE = "_hypothesis_internal_use_settings"
DEFAULT_DEADLINE = timedelta(milliseconds=200)


def adapt_to_clusters(test: Callable[..., object]) -> None:
    """Turn off the Hypothesis checks that no cluster test can pass. Do nothing if ``test`` is not a ``@given`` test.

    An example takes longer than the default deadline, and all examples share the function-scoped ``ovn`` fixture. This
    is safe because ``ovn.closing`` gives each example its own cluster. A custom deadline and all other settings are
    kept, and no profile is changed.
    """
    if not getattr(test, "is_hypothesis_test", False):
        return
    from hypothesis import HealthCheck, settings

    current: settings = getattr(test, SETTINGS_ATTRIBUTE)
    suppressed = [HealthCheck.function_scoped_fixture, HealthCheck.too_slow, HealthCheck.differing_executors]
    adapted = settings(
        current,
        deadline=None if current.deadline == DEFAULT_DEADLINE else current.deadline,
        suppress_health_check=list(dict.fromkeys([*current.suppress_health_check, *suppressed])),
    )
    setattr(test, SETTINGS_ATTRIBUTE, adapted)

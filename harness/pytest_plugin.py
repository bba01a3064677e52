"""The public name of the pytest plugin, which is implemented in :mod:`_ovnswap_pytest.plugin`."""

import sys

from _ovnswap_pytest import plugin
from _ovnswap_pytest.plugin import *  # noqa: F403

# pytest identifies a plugin by its module object. With two objects, it would register each option twice.
sys.modules[__name__] = plugin

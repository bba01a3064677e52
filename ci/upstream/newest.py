"""Print the newest tag of each maintained branch, and master: ``python -m ci.upstream.newest CHECKOUT``."""

import sys
from pathlib import Path

from ci.upstream.checkout import Checkout
from fake_kube.profile import MASTER_BRANCH

if __name__ == "__main__":
    print(*Checkout(Path(sys.argv[1])).list_newest_releases(), MASTER_BRANCH)

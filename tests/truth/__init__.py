"""Random clusters of the simulator, printed as people paste them, and what ovnswap makes of the text."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "unit" / "fake_kube"))  # for support_kube_commands
sys.path.append(str(Path(__file__).parents[1] / "operate"))  # for support_door

"""Paths of the repository and of the test data."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DATA_DIR = ROOT / "tests" / "data"

CONTROLLERS_DIR = DATA_DIR / "controllers"
RECORDINGS_DIR = DATA_DIR / "recordings"
RELEASE_RECORDS_DIR = DATA_DIR / "released"
RUNBOOKS_DIR = DATA_DIR / "runbooks"
SCRIPTS_DIR = DATA_DIR / "scripts"
TRANSCRIPTS_DIR = DATA_DIR / "transcripts"

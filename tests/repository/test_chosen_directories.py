"""The download and build scripts do not delete the user's files from a directory that the user chose."""

import runpy
import subprocess
from pathlib import Path

import pytest

from tests.support.paths import ROOT

WRAPPER = 'exec ld.so --inhibit-cache --argv0 ovsdb-server --library-path lib ovsdb-server "$@"'


def write(path: Path, text: str = "mine") -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")
    return path


def write_program(path: Path, body: str) -> None:
    write(path, f"#!/bin/bash\n{body}\n").chmod(0o755)


def run_script(home: Path, command_line: str, **variables: Path) -> subprocess.CompletedProcess[str]:
    """Run a script in ``ci``. Programs that download or install something fail, unless ``home/bin`` has a mock."""
    for name in ("micromamba", "apt-get", "mmdebstrap", "dockerd", "kind"):
        if not (home / "bin" / name).exists():
            write_program(home / "bin" / name, "exit 1")
    script, *arguments = command_line.split()
    env = {"HOME": home, "PATH": f"{home}/bin:/usr/bin:/bin", **variables}
    return subprocess.run(
        [ROOT / "ci" / script, *arguments], env=env, capture_output=True, text=True, timeout=60, check=False
    )


def test_kubernetes_script_refuses_directory_with_user_files(tmp_path: Path) -> None:
    file = write(tmp_path / "local" / "bin" / "tool")
    process = run_script(tmp_path, "kubernetes.sh", OVNSWAP_KUBERNETES=tmp_path / "local")
    assert file.exists()
    assert process.returncode == 1
    assert "OVNSWAP_KUBERNETES" in process.stderr


def test_kubernetes_script_installs_in_empty_directory_after_failed_attempt(tmp_path: Path) -> None:
    directory = tmp_path / "kubernetes"
    directory.mkdir()
    write_program(tmp_path / "bin" / "micromamba", 'mkdir -p "$4/conda-meta"; exit 1')
    assert run_script(tmp_path, "kubernetes.sh", OVNSWAP_KUBERNETES=directory).returncode == 1
    install = 'mkdir -p "$4/bin"; for name in kube-apiserver kubectl helm; do cp /bin/true "$4/bin/$name"; done'
    write_program(tmp_path / "bin" / "micromamba", install)
    assert run_script(tmp_path, "kubernetes.sh", OVNSWAP_KUBERNETES=directory).returncode == 1  # etcd is missing.
    write_program(directory / "debian" / "trixie" / "bin" / "etcd", "echo etcd Version: 3.5")
    assert run_script(tmp_path, "kubernetes.sh", OVNSWAP_KUBERNETES=directory).returncode == 0
    assert (directory / "bin" / "etcd").exists()


@pytest.mark.parametrize("option", ["--remove", "--again", ""])
def test_ovs_roots_script_refuses_root_that_it_did_not_create(tmp_path: Path, option: str) -> None:
    file = write(tmp_path / "chroots" / "trixie" / "etc" / "passwd")
    process = run_script(tmp_path, f"ovs-roots.sh {option} trixie", OVNSWAP_ROOTS=tmp_path / "chroots")
    assert file.exists()
    assert process.returncode == 1
    assert "OVNSWAP_ROOTS" in process.stderr


def test_ovs_roots_script_removes_own_root(tmp_path: Path) -> None:
    write_program(tmp_path / "roots" / "trixie" / "bin" / "ovsdb-server", WRAPPER)
    assert run_script(tmp_path, "ovs-roots.sh --remove", OVNSWAP_ROOTS=tmp_path / "roots").returncode == 0
    assert list((tmp_path / "roots").iterdir()) == []


def test_packages_script_leaves_user_files_in_cache_unchanged(tmp_path: Path) -> None:
    files = [write(tmp_path / "cache" / name) for name in ("scratch/notes", "lock")]
    write_program(tmp_path / "bin" / "id", "echo 0")
    write_program(tmp_path / "bin" / "docker", "exit 0")
    write_program(tmp_path / "bin" / "kind", "exit 0")
    write_program(tmp_path / "cache" / "trixie" / "usr" / "bin" / "kind", "exit 0")  # An earlier release built this.
    assert run_script(tmp_path, "kind/packages.sh images 1.34", LAB_CACHE=tmp_path / "cache").returncode == 0
    assert [file.read_text(encoding="utf-8") for file in files] == ["mine", "mine"]


@pytest.fixture
def compile_into(monkeypatch: pytest.MonkeyPatch):
    """Return ``compile_into`` of bench/compile.py, with a compiler that fails."""
    monkeypatch.setattr("sys.executable", "/bin/false")
    return runpy.run_path(str(ROOT / "bench" / "compile.py"))["compile_into"]


def test_compile_refuses_directory_with_user_files(tmp_path: Path, compile_into) -> None:
    file = write(tmp_path / "harness" / "mine.py")
    with pytest.raises(SystemExit):
        compile_into(tmp_path)
    assert sorted(tmp_path.rglob("*")) == [file.parent, file]


def test_compile_replaces_only_files_of_earlier_build(tmp_path: Path, compile_into) -> None:
    write(tmp_path / "made-by.py")
    notes = write(tmp_path / "notes")
    for _ in range(2):  # The second build follows a failed one.
        stale = [write(tmp_path / name) for name in ("harness/removed.py", "0123__mypyc.cpython-311.so")]
        with pytest.raises(SystemExit):
            compile_into(tmp_path)
        assert not any(path.exists() for path in (*stale, tmp_path / "made-by.py"))
        assert notes.exists()

# Build and test every artifact. For a version tag, also create a draft release on GitHub. Nothing goes to PyPI.
# docs/development.md describes the process, and how to run each step locally.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch: # This builds and tests the artifacts, but creates no release.
permissions: {contents: read}
defaults:
  run: {shell: bash}
jobs:
  tests:
    uses: ./.github/workflows/pull-request.yaml
  pure:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - if: github.ref_type == 'tag'
        run: ci/release/check-tag.sh "$GITHUB_REF_NAME"
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: ci/release/pure.sh dist
      - run: ci/release/check-install.sh dist/*.whl
      - run: ci/release/check-install.sh dist/*.tar.gz
      - run: ci/release/check-install.sh "git+file://localhost$PWD"
      - uses: actions/upload-artifact@v7
        with: {name: dist-pure, path: dist, if-no-files-found: error}
  compiled:
    needs: pure
    strategy:
      fail-fast: false
      matrix:
        python: ["3.15"]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    env:
      PYTHON_VERSION: ${{ matrix.python }}
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - uses: actions/download-artifact@v7
        with: {name: dist-pure, path: .make/pure}
      - run: ci/release/compiled.sh "$PYTHON_VERSION" dist .make/pure/*.tar.gz
      - run: ci/release/check-install.sh dist/*.whl
      - uses: actions/upload-artifact@v7
        with: {name: "dist-compiled-${{ matrix.python }}", path: dist, if-no-files-found: error}
  one-file:
    needs: compiled
    runs-on: ubuntu-24.04
    # The smoke test needs Debian's packages, and privileges for its sandbox.
    container: {image: "python:3.15-slim-bookworm", options: --privileged --init}
    timeout-minutes: 45
    steps:
      - run: >-
          apt-get update && apt-get install -y --no-install-recommends binutils bubblewrap ca-certificates git make procps
      # The Ubuntu host otherwise restricts the user namespaces that bubblewrap creates.
      - run: sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # The checkout belongs to the runner's user, but this job runs as root. A clone of it checks the .git directory.
      - run: for path in "$GITHUB_WORKSPACE" "$GITHUB_WORKSPACE/.git"; do git config --system --add safe.directory "$path"; done
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - uses: actions/download-artifact@v7
        with: {name: dist-compiled-3.15, path: .make/wheel}
      - run: make nightly-one-file WHEEL="$(echo .make/wheel/*.whl)"
      - uses: actions/upload-artifact@v7
        with: {name: dist-one-file, path: dist/ovnswap-x86_64, if-no-files-found: error}
  assemble:
    needs: [tests, one-file]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - uses: actions/download-artifact@v7
        with: {pattern: dist-*, merge-multiple: true, path: release/files}
      - run: pip install -c ci/constraints.txt pyyaml
      - run: ci/release/assemble.sh release/files "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
      - run: ci/release/check-tag.sh "$GITHUB_REF_NAME" >release/notes.md
      - uses: actions/upload-artifact@v7
        with: {name: release, path: release, if-no-files-found: error}
  draft: # This is the only job that can write to the repository, so it runs none of the project's code.
    needs: assemble
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions: {contents: write}
    steps:
      - uses: actions/download-artifact@v7
        with: {name: release}
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes-file notes.md files/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

name: pull request
on:
  pull_request:
  push:
    branches: [main]
  workflow_call: # release.yaml requires these jobs for a tag.
permissions: {contents: read}
jobs:
  test-all:
    runs-on: ubuntu-24.04
    # The tests need Debian's OVS and etcd packages, and privileges for network namespaces and the sandbox.
    container: {image: "python:3.15-slim-bookworm", options: --privileged --init}
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bubblewrap ca-certificates git make procps
      # The Ubuntu host otherwise restricts the user namespaces that bubblewrap creates.
      - run: sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # The checkout belongs to the runner's user, but this job runs as root. A clone of it checks the .git directory.
      - run: for path in "$GITHUB_WORKSPACE" "$GITHUB_WORKSPACE/.git"; do git config --system --add safe.directory "$path"; done
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - run: make test-all
        env: {SIM_WORKERS: 4, OVN_REQUIRE: "sim,ovsdb", OVN_KUBERNETES: 1}
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: test-all, path: .make/reports, include-hidden-files: true}
  kind: # One guarded removal on real pods. This job also fails if kind cannot start.
    runs-on: ubuntu-24.04 # This image has Docker, kind and kubectl.
    timeout-minutes: 50
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: ci/on-kind.sh --removal .make/reports/kind
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: kind, path: .make/reports, include-hidden-files: true, if-no-files-found: ignore}
  gate: # Gate the built-in procedures.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # Each shard needs a quarter of the standard list, so the timeout is also enough on a slow runner.
    strategy:
      fail-fast: false
      matrix: {shard: [1, 2, 3, 4]}
    env: {SHARD: "${{ matrix.shard }}/${{ strategy.job-total }}"}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: make venv
      - run: >-
          .venv/bin/ovnswap gate guarded --time-budget 30m --corpus scenarios/corpus
          --shard "$SHARD" --replays 0 --report gate-report -o github
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: "gate-${{ matrix.shard }}", path: gate-report}
  image: # Build the Dockerfile with its default base image.
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - run: docker build -t ovnswap .
      - run: docker run --rm --network none ovnswap plan remove kube-ovn-control-plane3

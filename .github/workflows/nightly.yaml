name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
    inputs:
      seed: {description: "The seed that an earlier run printed (default: random)", required: false}
permissions: {contents: read}
env:
  SEED: ${{ inputs.seed }}
  SIM_WORKERS: 4
jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        part: [lint, compiled, gate, first-round, rehearsals, workflow, sim, ovsdb, coverage, other-ovs, libraries, api-servers, install, one-file]
    runs-on: ubuntu-24.04
    # The tests need Debian's OVS and etcd packages, and privileges for network namespaces and the sandbox.
    container: {image: "python:3.15-slim-bookworm", options: --privileged --init}
    timeout-minutes: 350
    steps:
      - run: >-
          apt-get update && apt-get install -y --no-install-recommends bubblewrap ca-certificates g++ git make procps
      # The Ubuntu host otherwise restricts the user namespaces that bubblewrap creates.
      - run: sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # The checkout belongs to the runner's user, but this job runs as root. A clone of it checks the .git directory.
      - run: for path in "$GITHUB_WORKSPACE" "$GITHUB_WORKSPACE/.git"; do git config --system --add safe.directory "$path"; done
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - if: matrix.part == 'api-servers'
        uses: actions/setup-go@v7
        with: {go-version: stable, cache: false}
      - run: make nightly-${{ matrix.part }}
      # The summary lists the failures of new states, which do not fail the job.
      - if: always()
        run: .venv/bin/python -m ci.summary .make/reports | sed 's/^/    /' >>"$GITHUB_STEP_SUMMARY"
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: "${{ matrix.part }}", path: .make/reports, include-hidden-files: true, if-no-files-found: ignore}
  search: # Search for hours with random schedules and faults. A failure prints the command that replays it.
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: make venv
      - run: >-
          .venv/bin/pytest scenarios -n 4 --tier nightly --timeout 0 --ovn-require-backend sim --ovn-report out/search
          --hypothesis-profile ovn-nightly --hypothesis-seed "${SEED:-$GITHUB_RUN_ID}"
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: search, path: out}
  kind:
    strategy:
      fail-fast: false
      matrix:
        part: [kind, kind-cli, kind-conformance]
    runs-on: ubuntu-24.04 # This image has Docker, kind and kubectl.
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: make nightly-${{ matrix.part }}
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: "${{ matrix.part }}", path: .make/reports, include-hidden-files: true, if-no-files-found: ignore}
  kube-ovn: # The scenarios on real Kube-OVN, with the published charts and image.
    strategy:
      fail-fast: false
      matrix:
        chart: [v1, v2]
        release: [default, latest]
    runs-on: ubuntu-24.04 # This image also has helm.
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: pip install -c ci/constraints.txt -e '.[test,kind]'
      - run: sudo modprobe openvswitch
      # Both charts are published for each release. Only chart v1's repository has an index that names the latest one.
      - if: matrix.release == 'latest'
        run: |
          version=$(helm show chart kube-ovn --repo https://kubeovn.github.io/kube-ovn/ | sed -n 's/^version: *//p')
          [[ $version =~ ^v?[0-9]+\.[0-9]+\.[0-9]+$ ]] || { echo "invalid chart version '$version'" && exit 1; }
          echo "LAB_RELEASE=v${version#v}" | tee -a "$GITHUB_ENV"
      # Naming the files selects each procedure and each fault once. The directory would select only one scenario.
      - run: >-
          pytest scenarios/test_*.py --ovn-backend kind --ovn-require-backend kind --ovn-chart=${{ matrix.chart }}
          --ovn-report out
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: "kube-ovn-${{ matrix.chart }}-${{ matrix.release }}", path: out}
  rehearse-on-kind: # The riskiest faults on real Kube-OVN, next to the simulator's predictions.
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: pip install -c ci/constraints.txt -e '.[kind]'
      - run: sudo modprobe openvswitch
      - run: sudo rm "$(command -v kind)" # This also tests the download of kind and its pinned checksum.
      - run: ovnswap rehearse replace kube-ovn-control-plane --with kube-ovn-control-plane4 --backend kind --runs 5 -f rehearsal.txt
        env: {LAB_CHART: v2}
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: rehearse-on-kind, path: rehearsal.txt, if-no-files-found: ignore}

# Notice when Kube-OVN changes. If this fails, follow "Support a new release" in docs/development.md.
name: weekly
on:
  schedule: [{cron: "43 4 * * 1"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  upstream:
    runs-on: ubuntu-24.04
    # The scripts need Debian's OVS packages, and privileges for network namespaces and the sandbox.
    container: {image: "python:3.15-slim-bookworm", options: --privileged --init}
    timeout-minutes: 60
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates g++ git make
      # The checkout belongs to the runner's user, but this job runs as root.
      - run: for path in "$GITHUB_WORKSPACE" "$GITHUB_WORKSPACE/.git"; do git config --system --add safe.directory "$path"; done
      - uses: actions/checkout@v7
        with: {persist-credentials: false} # This job runs another project's scripts.
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - run: ci/kubernetes.sh # It installs Helm.
      - run: git clone --no-checkout https://github.com/kubeovn/kube-ovn.git "$RUNNER_TEMP/kube-ovn"
      - run: make upstream KUBE_OVN="$RUNNER_TEMP/kube-ovn" REVISIONS=newest

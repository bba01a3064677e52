# On every pull request, run your scenarios and gate each procedure whose files or settings have changed.
# Once a week, search all procedures for rarer failures. Make only the job `ovnswap-result` a required check.
# `ovnswap init` writes this file to .github/workflows/.
# Set OVNSWAP to the source from which you install ovnswap, and RUNBOOKS to the directory that is gated.
# Replace TAG with a release tag or a commit, because a new release can change the verdicts.
name: ovnswap
on:
  pull_request:
  merge_group:
  schedule: [{cron: "23 3 * * 1"}]
  workflow_dispatch:
permissions: {contents: read}
env: {RUNBOOKS: runbooks, OVNSWAP: "git+https://example.org/ovnswap.git@TAG"}
# The directory that has ovnswap.toml, relative to the root of the repository. The reports' path below includes it.
defaults: {run: {working-directory: .}}
jobs:
  scenarios:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: pip install "ovnswap @ $OVNSWAP" pytest hypothesis
      # With `python -m`, scenarios can import runbooks/ even if your pytest configuration does not set pythonpath.
      - run: python -m pytest scenarios/
  gate:
    if: github.event_name == 'pull_request' || github.event_name == 'merge_group'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # Each job runs a fixed share of the cases. Add shards for faster results.
    strategy:
      fail-fast: false
      matrix: {shard: [1, 2, 3, 4]}
    env:
      SHARD: "${{ matrix.shard }}/${{ strategy.job-total }}"
      QUEUE_BASE: "${{ github.event.merge_group.base_sha }}" # A merge queue does not set GITHUB_BASE_REF.
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      # Scripts run in a bubblewrap sandbox, which Ubuntu only allows with this sysctl. Playbooks also need Ansible.
      - run: >-
          sudo apt-get update && sudo apt-get install -y --no-install-recommends bubblewrap openvswitch-common ovn-common
          ovn-central && sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: pip install "ovnswap[lab] @ $OVNSWAP"
      # The cases are the same on every runner. The budget is only a timeout for the whole job, with exit code 7.
      - run: >-
          ovnswap gate --base "${QUEUE_BASE:-origin/$GITHUB_BASE_REF}" "$RUNBOOKS" --shard "$SHARD" --time-budget 30m
          --sandbox --report gate-report -o github
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: "gate-${{ matrix.shard }}", path: gate-report}
  # GitHub requires checks by name, so a new shard would not be required. This job covers all of them. It must also run
  # after a failure, because a skipped job satisfies a required check.
  ovnswap-result:
    if: always() && (github.event_name == 'pull_request' || github.event_name == 'merge_group')
    needs: [scenarios, gate]
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    env: {SCENARIOS: "${{ needs.scenarios.result }}", GATE: "${{ needs.gate.result }}"}
    steps:
      - working-directory: ${{ github.workspace }} # This job has no checkout.
        run: |
          echo "scenarios: $SCENARIOS, gate: $GATE"
          [ "$SCENARIOS" = success ] && [ "$GATE" = success ]
  search:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix: {shard: [1, 2, 3, 4]}
    env: {SHARD: "${{ matrix.shard }}/${{ strategy.job-total }}"}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: >-
          sudo apt-get update && sudo apt-get install -y --no-install-recommends bubblewrap openvswitch-common ovn-common
          ovn-central && sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: pip install "ovnswap[lab] @ $OVNSWAP"
      # The full list can take hours, so --runs limits it for each procedure. After a timeout, lower that or add shards.
      - run: >-
          ovnswap gate "$RUNBOOKS" --depth full --runs 1500 --shard "$SHARD" --time-budget 100m --sandbox
          --report gate-report -o github
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: "search-${{ matrix.shard }}", path: gate-report}

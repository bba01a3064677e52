# `make scenarios` and `make test` need only make, bash and Python. docs/development.md describes the tiers and variables.
SHELL := /bin/bash
.DEFAULT_GOAL := help

# The number of pytest workers for CPU-bound tests, and for tests on real ovsdb-server processes, which mostly wait.
export SIM_WORKERS ?= 2
export OVN_WORKERS ?= 4
# A comma-separated list of backends that must run.
export OVN_REQUIRE ?=

.PHONY: help venv setup lock scenarios test test-all test-rest ci nightly lint bench compiled gate mutants conformance \
	upstream regenerate track-record judge-page one-file clean

help: ## list the targets
	@sed -nE 's/^([a-z%-]+):[a-z ]* ##/\1/p' $(MAKEFILE_LIST) | \
		awk '{sub("%", "PART", $$1); printf "make %-13s", $$1; $$1=""; print}'

venv: ## create .venv with the locked dependencies
	@ci/setup.sh venv

setup: ## create .venv and, as root, install OVS, OVN and bubblewrap
	@ci/setup.sh

scenarios: venv ## run the scenarios in the simulator
	@ci/check.sh scenarios

test: venv ## run the fast tests and the scenarios in the simulator (needs only Python)
	@ci/check.sh test

test-all: venv ## also run lint, the slow tests and the tests that need system packages
	@ci/check.sh test-all

test-rest: venv ## run the part of test-all that `make test` does not run
	@ci/check.sh test-rest

ci: ## run what CI runs: lint, make test, one case of each slow test, and one removal on kind
	@ci/check.sh ci

nightly: venv ## run everything, with a random seed (SEED=N repeats a run)
	@ci/check.sh nightly

nightly-%: venv ## run one part of nightly, such as sim, ovsdb or kind (docs/development.md lists all)
	@ci/check.sh nightly $*

lint: venv ## run ruff, the complexity limit, the check of import names, mypy and import-linter
	@ci/check.sh lint

regenerate: venv ## rewrite the generated pages, transcripts and tables, and name the outdated slow records
	@.venv/bin/python -m ci.regenerate

lock: venv ## update ci/constraints.txt after a change of dependencies (UPGRADE=1 moves to the newest versions)
	@ci/lock.sh

bench: setup ## run the benchmarks
	@ci/check.sh bench

compiled: venv ## compile the simulator with mypyc into .make/compiled, for faster rehearsals
	@ci/check.sh compiled

gate: setup ## gate the built-in procedures, and score the gate on their mutants (DEPTH=quick)
	@ci/check.sh gate

mutants: setup ## measure the gate's mutation score, and record what killed each mutant (OF="guarded:add ...")
	@ci/check.sh mutants

conformance: setup ## compare the simulator with real servers, and print a table of the cases
	@ci/check.sh conformance

upstream: setup ## compare the model with Kube-OVN's scripts and charts (KUBE_OVN=CHECKOUT, REVISIONS=newest, RECORD=1)
	@ci/check.sh upstream

track-record: setup ## replay the corpus of known failures, and write its README.md
	@ci/check.sh track-record

judge-page: setup ## run the documented and guarded procedures with every single fault, and record the results (NODES=3)
	@ci/check.sh judge-page

one-file: setup ## build dist/ovnswap-x86_64, a single executable with Python and the compiled simulator (needs micromamba)
	@ci/one-file/build.sh

clean: ## remove the files that make and the tests have created
	rm -rf .venv .make .mypy_cache .ruff_cache .pytest_cache .hypothesis out build dist
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

# Every target works on a fresh clone with Python 3.11-3.14 and make, and installs what it needs into .venv. See docs/install.md.
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
INSTALL := $(PYTHON) tools/install_packages.py $(VENV)

# These files record which packages are installed. Each set includes the one before it.
RUN_PACKAGES := $(VENV)/.run
ASSESS_PACKAGES := $(VENV)/.assess
TEST_PACKAGES := $(VENV)/.test
ALL_PACKAGES := $(VENV)/.locked

# Modules are compiled on first use. With this variable, every process would compile them again.
unexport PYTHONDONTWRITEBYTECODE

.NOTPARALLEL:
.PHONY: help install engine services demo serve assess reproduce test test-long test-searches soak search guards check docs bench loadtest generate lock sbom release clean

help:  ## show this list
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:[^#]*## /\t/' | expand -t 12

$(RUN_PACKAGES): requirements.lock pyproject.toml
	@$(INSTALL) portal
	@touch $@

$(ASSESS_PACKAGES): requirements.lock pyproject.toml
	@$(INSTALL) portal assess
	@touch $(RUN_PACKAGES) $@

$(TEST_PACKAGES): requirements.lock pyproject.toml
	@$(INSTALL) all test
	@touch $(RUN_PACKAGES) $(ASSESS_PACKAGES) $@

$(ALL_PACKAGES): requirements.lock pyproject.toml
	@$(INSTALL) all dev
	$(BIN)/python -m market.homes.batch
	@touch $(RUN_PACKAGES) $(ASSESS_PACKAGES) $(TEST_PACKAGES) $@

install: $(ALL_PACKAGES)  ## install all extras and the tools for development into .venv

demo: $(RUN_PACKAGES) $(if $(filter cometbft,$(ENGINE)),engine)  ## one market day (DATA=FOLDER real data, KEEP=FOLDER keeps the ledger, ENGINE=cometbft a network)
	$(BIN)/wattloom demo $(if $(ENGINE),--engine $(ENGINE)) $(if $(DATA),--data "$(DATA)") $(if $(KEEP),--keep "$(KEEP)")

serve: $(RUN_PACKAGES) $(if $(filter cometbft,$(ENGINE)),engine)  ## start here: ten simulated homes trade, and you see one in the portal (MARKET=sharing a sharing community, DATA=FILE measured days, KEEP=FOLDER keeps them, PAST_DAYS=7 a longer past, ADDRESS=HOST:PORT another port, ENGINE=cometbft two utilities on four validators)
	$(BIN)/wattloom market demo $(if $(MARKET),--kind $(MARKET)) $(if $(PAST_DAYS),--past-days $(PAST_DAYS)) $(if $(ENGINE),--engine $(ENGINE)) $(if $(DATA),--data "$(DATA)") $(if $(KEEP),--to "$(KEEP)") $(if $(ADDRESS),--address "$(ADDRESS)")

assess: $(ASSESS_PACKAGES)  ## a report on what a market would bring, in build/assessment (DATA=PATH your meter file or a folder of them, TARIFF=FILE your tariff, CUSTOMERS=FILE your customer list, AREAS=COLUMN its column of areas)
	$(BIN)/wattloom market assess $(if $(DATA),"$(DATA)") $(if $(TARIFF),--tariff "$(TARIFF)") $(if $(CUSTOMERS),--customers "$(CUSTOMERS)") $(if $(AREAS),--areas "$(AREAS)") --to build/assessment

reproduce: $(TEST_PACKAGES)  ## the experiments of all five papers, our figures beside theirs (DATA=FOLDER measured homes, QUICK=1 small sizes, OUT=FOLDER; run `make engine` first to include validators)
	$(BIN)/python -m benchmarks.papers $(if $(DATA),--data "$(DATA)") $(if $(OUT),--out "$(OUT)") $(if $(QUICK),--quick)

engine: $(RUN_PACKAGES)  ## find CometBFT, or build it into the user's cache (needs Go or the package registries once)
	@$(BIN)/python -c "from network.engine_binary import install_engine; print(install_engine(print))"

services:  ## install the servers and programs for the long tests, such as PostgreSQL; asks first (YES=1 does not)
	@$(PYTHON) tools/install_test_programs.py $(if $(YES),--yes)

test: $(TEST_PACKAGES)  ## the quick tests, which need only Python
	@$(BIN)/python -m tools.run_tests $(PYTEST_ARGS)

test-long: $(ALL_PACKAGES)  ## all other tests, which take hours; asks before it installs servers and programs (YES=1 does not, RESUME=1 continues an interrupted run)
	@$(BIN)/python tools/install_test_programs.py --engine --optional $(if $(YES),--yes)
	@$(BIN)/python -m tools.run_tests --long $(if $(RESUME),--resume) $(PYTEST_ARGS)

test-searches: $(ALL_PACKAGES)  ## the whole random searches, with new seeds; other runs do a quarter of each, with fixed seeds
	@$(BIN)/python tools/install_test_programs.py --engine --optional $(if $(YES),--yes)
	@$(BIN)/python -m tools.run_tests --long --searches $(PYTEST_ARGS)

soak: $(ALL_PACKAGES) engine services  ## the tests that need root, which CI never runs: separate hosts, systemd and the container images
	@bash tools/install_containers.sh
	$(BIN)/python -m pytest -m soak --timeout 7200 $(PYTEST_ARGS)

search: $(TEST_PACKAGES)  ## live through random months of small markets, and check every cent (MINUTES=10 sets the time, SEED=7 the first seed)
	@$(BIN)/python -m tests.lives $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SEED),--seed $(SEED))

guards: $(TEST_PACKAGES)  ## list the guards on money whose removal fails no test (SINCE=main only changed files, FILES=PATH other code, RESUME=1 keeps earlier results)
	@$(BIN)/python -m tools.guards $(FILES) $(if $(SINCE),--since $(SINCE)) $(if $(RESUME),--resume)

check: $(ALL_PACKAGES)  ## format, lint, types, import directions, chaincode rules, freshness of what is generated, links of the manual
	$(BIN)/ruff format --check
	$(BIN)/ruff check
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(BIN)/wattloom lint-chaincode
	$(BIN)/python tools/generate.py --check
	$(MAKE) --no-print-directory docs

docs: $(ALL_PACKAGES)  ## build the manual as a site in build/site; a broken link fails
	NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build
	@echo "Open build/site/index.html. For the search, serve it: $(BIN)/mkdocs serve"

bench: $(ALL_PACKAGES) $(if $(filter cometbft,$(ENGINE)),engine)  ## figures also in build/*.json (ENGINE=cometbft VALIDATORS=4,10 measures networks)
	$(BIN)/python -m benchmarks $(if $(filter cometbft,$(ENGINE)),network $(if $(VALIDATORS),--validators $(VALIDATORS)))

loadtest: $(TEST_PACKAGES)  ## how many homes a solo ledger carries on this machine; report in build/loadtest.html
	$(BIN)/wattloom loadtest run orders --out build/loadtest.html

generate: $(ALL_PACKAGES)  ## write the protobuf code, the reference pages and the hashes of an empty state
	$(BIN)/python tools/generate.py

lock:  ## resolve requirements.lock again from pyproject.toml
	@$(INSTALL)
	$(BIN)/uv pip compile --universal --generate-hashes --no-emit-index-url --no-header --group dev --all-extras \
	  -p 3.11 pyproject.toml -o requirements.lock

sbom: $(ALL_PACKAGES)  ## write the software bill of materials, with the locked versions, to build/wattloom.cdx.json
	@mkdir -p build
	$(BIN)/uv pip compile --quiet --universal --generate-hashes --no-emit-index-url --no-header --all-extras \
	  -p 3.11 pyproject.toml -c requirements.lock -o build/runtime.txt
	$(BIN)/uv tool run --quiet --python $(BIN)/python --from cyclonedx-bom==9.0.0 cyclonedx-py requirements build/runtime.txt \
	  --pyproject pyproject.toml --output-reproducible -o build/wattloom.cdx.json

release: sbom engine services  ## record what this commit stores and offers, so that tests hold later ones to it
	$(BIN)/python -m tests.releases.add $$(git rev-parse --short=7 HEAD)

clean:  ## remove what the targets above made
	rm -rf $(VENV) build *.egg-info

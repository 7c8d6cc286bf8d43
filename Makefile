# Every target works on a fresh clone with Python 3.11-3.13 and make: the first one makes .venv. See docs/install.md.
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.locked

.PHONY: help engine services demo serve reproduce test test-long soak check docs bench loadtest generate lock sbom release clean

help:  ## show this list
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:[^#]*## /\t/' | expand -t 12

$(STAMP): requirements.lock pyproject.toml
	@$(PYTHON) -c 'import sys; sys.exit(not (3, 11) <= sys.version_info[:2] <= (3, 13))' || \
	  { echo "Wattloom needs Python 3.11 to 3.13; choose one with: make PYTHON=python3.12 $(MAKECMDGOALS)" >&2; exit 1; }
	$(PYTHON) -m venv $(VENV)
	$(BIN)/python -m pip install --quiet --disable-pip-version-check --require-hashes -r requirements.lock
	$(BIN)/python -m pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation -e .
	$(BIN)/python -m market.homes.batch
	@touch $@

demo: $(STAMP) $(if $(filter cometbft,$(ENGINE)),engine)  ## one market day (DATA=FOLDER real data, KEEP=FOLDER keeps the ledger, ENGINE=cometbft a network)
	$(BIN)/wattloom demo $(if $(ENGINE),--engine $(ENGINE)) $(if $(DATA),--data "$(DATA)") $(if $(KEEP),--keep "$(KEEP)")

serve: $(STAMP) $(if $(filter cometbft,$(ENGINE)),engine)  ## start here: ten simulated homes trade, and you see one in the portal (DATA=FOLDER measured days, KEEP=FOLDER keeps them, ADDRESS=HOST:PORT another port, ENGINE=cometbft two utilities on four validators)
	$(BIN)/wattloom market demo $(if $(ENGINE),--engine $(ENGINE)) $(if $(DATA),--data "$(DATA)") $(if $(KEEP),--to "$(KEEP)") $(if $(ADDRESS),--address "$(ADDRESS)")

reproduce: $(STAMP)  ## the papers' figures, our numbers beside theirs (DATA=FOLDER real weeks, QUICK=1 one day, OUT=FOLDER)
	$(BIN)/wattloom reproduce $(if $(DATA),--data "$(DATA)") $(if $(OUT),--out "$(OUT)") $(if $(QUICK),--quick)

engine: $(STAMP)  ## find CometBFT, or build it into the user's cache (needs Go or the package registries once)
	@$(BIN)/python -c "from network.engine_binary import install_engine; print(install_engine(print))"

services:  ## install the servers and programs that tests run against, such as PostgreSQL and nginx
	@bash tools/install_services.sh
	@bash tools/install_home_assistant.sh
	@bash tools/install_oidc_provider.sh

test: $(STAMP)  ## the usual tests, some minutes
	$(BIN)/python tools/run_tests.py $(PYTEST_ARGS)

test-long: $(STAMP)  ## the slow tests: running networks and agents, tutorials, crashes; up to an hour
	$(BIN)/python tools/run_tests.py --long $(PYTEST_ARGS)

soak: engine services  ## longer forms of those tests, which run for hours; the real OpenADR server and Keycloak; as root, systemd and the images
	@bash tools/install_openadr_server.sh
	@bash tools/install_oidc_provider.sh keycloak
	@bash tools/install_containers.sh
	$(BIN)/python -m pytest -m soak --timeout 7200 $(PYTEST_ARGS)

check: $(STAMP)  ## format, lint, types, import directions, chaincode rules, freshness of what is generated, links of the manual
	$(BIN)/ruff format --check
	$(BIN)/ruff check
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(BIN)/wattloom lint-chaincode
	$(BIN)/python tools/generate.py --check
	$(MAKE) --no-print-directory docs

docs: $(STAMP)  ## build the manual as a site in build/site; a broken link fails
	NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build
	@echo "Open build/site/index.html. For the search, serve it: $(BIN)/mkdocs serve"

bench: $(STAMP) $(if $(filter cometbft,$(ENGINE)),engine)  ## figures also in build/*.json (ENGINE=cometbft VALIDATORS=4,10 measures networks)
	$(BIN)/python -m benchmarks $(if $(filter cometbft,$(ENGINE)),network $(if $(VALIDATORS),--validators $(VALIDATORS)))

loadtest: $(STAMP)  ## how many homes a solo ledger carries on this machine; report in build/loadtest.html
	$(BIN)/wattloom loadtest run orders --out build/loadtest.html

generate: $(STAMP)  ## write the protobuf code, the reference pages and the hashes of an empty state
	$(BIN)/python tools/generate.py

lock: $(STAMP)  ## resolve requirements.lock again from pyproject.toml
	$(BIN)/uv pip compile --universal --generate-hashes --no-emit-index-url --no-header --group dev --all-extras \
	  -p 3.11 pyproject.toml -o requirements.lock

sbom: $(STAMP)  ## write the software bill of materials, with the locked versions, to build/wattloom.cdx.json
	@mkdir -p build
	$(BIN)/uv pip compile --quiet --universal --generate-hashes --no-emit-index-url --no-header --all-extras \
	  -p 3.11 pyproject.toml -c requirements.lock -o build/runtime.txt
	$(BIN)/uv tool run --quiet --python $(BIN)/python --from cyclonedx-bom==9.0.0 cyclonedx-py requirements build/runtime.txt \
	  --pyproject pyproject.toml --output-reproducible -o build/wattloom.cdx.json

release: sbom engine services  ## record what this commit stores and offers, so that tests hold later ones to it
	$(BIN)/python -m tests.releases.add $$(git rev-parse --short=7 HEAD)

clean:  ## remove what the targets above made
	rm -rf $(VENV) build *.egg-info

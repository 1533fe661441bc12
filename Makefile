# .venv is made from locks with hashes: `make demo` installs what the program needs, every other target
# also what the tests and checks need.
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
RUNTIME := $(VENV)/.runtime
CHECKOUT := $(VENV)/.checkout
DEV := $(VENV)/.dev
DOCS := $(VENV)/.docs
WHOLE := $(VENV)/.whole
# Many tests wait for processes and sockets, so more workers than cores keep two cores busy.
# More than four add little throughput, and starve the tests that run in real time.
TEST_WORKERS ?= 4
# Paths or options that limit the tests of a stage, or of `make fuzz`.
TESTS ?=
# Time limit of `make fuzz`.
TIME ?= 10m
PYTEST := $(BIN)/python -m pytest -q
# Random seed of `make test-properties`.
SEED ?= 1

# Processes are started by the hundred. Without kept bytecode, which some machines forbid by default,
# each of them compiles the program anew.
export PYTHONDONTWRITEBYTECODE =

# pip takes the packages of an interrupted installation for complete. So $(WHOLE) is missing while it
# works; and without that file, without its Python, or in a moved checkout, .venv is made again.
$(shell test "$$(cat $(WHOLE) 2>&1)" = "$(CURDIR)" && $(BIN)/python -c "" 2>&1 || rm -f $(RUNTIME))

define install  # $(1): the lock, of which $@ is a copy afterwards; $(2): megabytes to download
@cmp -s requirements/$(1).txt $@ || { set -e; \
  echo "== installing $$(grep -c == requirements/$(1).txt) packages into $(VENV), $(2) MB to download"; \
  rm -f $(WHOLE); \
  test $(1) != runtime || $(PYTHON) -m venv --clear $(VENV); \
  $(BIN)/python -m pip install --quiet --disable-pip-version-check --no-compile --require-hashes -r requirements/$(1).txt; \
  cp requirements/$(1).txt $@; \
  echo "$(CURDIR)" >$(WHOLE); }
@touch $@
endef

.PHONY: setup demo test fuzz check format generate screenshots docs bench reproduce lock clean \
  $(addprefix test-,integration slow smoke compose real-time long containers attach kubernetes \
  nomad-api needed oldest properties)

setup: $(DEV)

$(RUNTIME): requirements/runtime.txt
	@$(PYTHON) -c 'import sys; sys.exit("swimnomad needs Python 3.15 or newer, this is " + sys.version.split()[0]) if sys.version_info < (3, 15) else None'
	@$(PYTHON) -c 'import ensurepip' 2>/dev/null || { echo "$(PYTHON) cannot make virtual environments: on Debian and Ubuntu, apt-get install python3-venv"; exit 1; }
	$(call install,runtime,98)

$(CHECKOUT): $(RUNTIME) pyproject.toml scripts/link_checkout.py $(shell find swimnomad -name '_*.c')
	@$(BIN)/python scripts/link_checkout.py
	@$(BIN)/python scripts/compile_core.py
	@touch $@

$(DEV): requirements/dev.txt $(RUNTIME) | $(CHECKOUT)
	$(call install,dev,120)
	@$(BIN)/python -W ignore -m compileall -q -j 0 $(VENV)/lib >/dev/null || true

$(DOCS): requirements/docs.txt $(RUNTIME)
	$(call install,docs,25)

demo: $(CHECKOUT)  ## five agents on loopback: kill, force-leave, leave, return
	@$(BIN)/swimnomad demo

# tests/stages.py defines the stages, and tests/README.md describes them.
# Without the "=", pytest would take the stage `containers` for the directory.
test: $(DEV)  ## the quick tests; those that need more are listed as skipped
	$(PYTEST) -n $(TEST_WORKERS) --dist worksteal --stage=quick $(TESTS)

# These need only CPU time.
test-long: TEST_WORKERS = 2

test-integration test-slow test-smoke test-real-time test-long: test-%: $(DEV)
	$(PYTEST) -n $(TEST_WORKERS) --dist worksteal --stage=$* $(TESTS)

test-compose test-containers test-kubernetes test-nomad-api: test-%: $(DEV)
	$(PYTEST) --stage=$* $(TESTS)

test-attach: $(DEV)
	$(PYTEST) -n 4 --dist loadfile --stage=attach $(TESTS)

test-needed: test-slow test-smoke test-real-time test-long  ## what `make test` can skip

# The tests' locked FastAPI needs a newer Starlette, so it is replaced with an older release. Still
# older ones call a function that is deprecated since Python 3.14, which fails the tests.
test-oldest:  ## `make test test-integration` with each dependency at its lower bound
	$(MAKE) setup VENV=build/oldest
	sed -n '/^dependencies/,/^]/s/^ *"\([^>]*\)>=\([^,"]*\).*/\1==\2/p' pyproject.toml \
	  | xargs build/oldest/bin/python -m pip install --quiet --no-warn-conflicts fastapi==0.118.3
	$(MAKE) test test-integration VENV=build/oldest

test-properties: $(DEV)  ## convergence of 3 to 30 nodes under random settings and faults; three minutes
	$(PYTEST) tests/properties/test_convergence.py --hypothesis-profile deep --hypothesis-seed $(SEED)

fuzz: $(DEV)  ## the random searches with fresh seeds, for TIME
	$(BIN)/python -m tests.fuzz $(TIME) -n auto --dist worksteal -rfE $(TESTS)

check: $(DEV) docs
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(BIN)/python scripts/conformance.py --check
	$(BIN)/python scripts/openapi.py --check
	$(BIN)/python scripts/python_api.py --check

format: $(DEV)
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

generate: $(DEV)  ## update all generated code, reference pages and golden files
	$(BIN)/python scripts/python_api.py
	$(BIN)/python -m swimnomad.scenario.files.reference
	$(BIN)/python -m swimnomad.journal.schema > docs/journal.schema.json
	$(BIN)/python scripts/commands.py
	$(BIN)/python scripts/log_messages.py
	$(BIN)/python scripts/missing_metrics.py
	$(BIN)/python scripts/rpc_methods.py
	$(BIN)/python scripts/openapi.py
	$(BIN)/python -m tests.cli.transcripts
	$(BIN)/python -m tests.live.http.role_table
	$(BIN)/python -m tests.doc_examples
	$(BIN)/python scripts/conformance.py

# Not part of `generate`, because the pixels depend on the machine's Chromium and fonts.
screenshots: $(DEV)  ## update the images of reports and the lab; needs Chromium
	$(BIN)/python scripts/report_images.py
	$(BIN)/python scripts/lab_pictures.py

docs: $(DOCS)  ## build the manual into build/site; fails on a broken link
	$(BIN)/python -m mkdocs build

bench: $(DEV)
	$(BIN)/python -m bench

reproduce: $(DEV)  ## published numbers run again; writes docs/explanation/reproduction.md
	$(BIN)/python -m reproduce

lock:  ## renew the locks; needs uv on PATH
	uv pip compile --quiet --universal --python-version 3.15 --generate-hashes --no-emit-index-url --no-header pyproject.toml -o requirements/runtime.txt
	uv pip compile --quiet --universal --python-version 3.15 --generate-hashes --no-emit-index-url --no-header -c requirements/runtime.txt --no-emit-package numba --no-emit-package llvmlite pyproject.toml -o requirements/agent.txt
	uv pip compile --quiet --universal --python-version 3.15 --generate-hashes --no-emit-index-url --no-header -c requirements/runtime.txt pyproject.toml --all-extras --group dev -o requirements/dev.txt
	uv pip compile --quiet --universal --python-version 3.15 --generate-hashes --no-emit-index-url --no-header -c requirements/dev.txt pyproject.toml --extra cluster -o requirements/cluster.txt
	uv pip compile --quiet --universal --python-version 3.15 --generate-hashes --no-emit-index-url --no-header -c requirements/dev.txt --group build -o requirements/build.txt
	uv pip compile --quiet --universal --python-version 3.15 --generate-hashes --no-emit-index-url --no-header -c requirements/dev.txt --group docs -o requirements/docs.txt
	uv pip compile --quiet --universal --python-version 3.15 --generate-hashes --no-emit-index-url --no-header --group go -o requirements/go.txt

clean:
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache
	find swimnomad -name '*.so' -delete

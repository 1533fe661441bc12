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
NEEDED_WORKERS ?= 4
# What `make test` runs: the protocol, the simulator, convergence, and every command end to end.
QUICK_TESTS := $(addprefix tests/,protocol vectors nomad journal sim clusters cli \
  scenario/builtin scenario/runtime) \
  $(wildcard tests/properties/test_*_cluster.py tests/tools/*/test_*command.py) \
  tests/properties/test_convergence.py tests/properties/test_serf_pool.py
# Paths or options that limit `make test-needed`.
TESTS ?=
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

.PHONY: setup demo test test-integration test-needed test-oldest test-properties test-containers test-attach test-kubernetes test-nomad-api check format docs bench reproduce lock clean

setup: $(DEV)

$(RUNTIME): requirements/runtime.txt
	@$(PYTHON) -c 'import sys; sys.exit("swimnomad needs Python 3.11 or newer, this is " + sys.version.split()[0]) if sys.version_info < (3, 11) else None'
	@$(PYTHON) -c 'import ensurepip' 2>/dev/null || { echo "$(PYTHON) cannot make virtual environments: on Debian and Ubuntu, apt-get install python3-venv"; exit 1; }
	$(call install,runtime,34)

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

test: $(DEV)  ## the quick tests; those that need more than Python are listed as skipped
	$(BIN)/python -m pytest -n $(TEST_WORKERS) --dist worksteal -q --quick $(QUICK_TESTS)

test-integration: $(DEV)  ## all other tests that need only Python
	$(BIN)/python -m pytest -n $(TEST_WORKERS) --dist worksteal -q --quick $(addprefix --ignore=,$(QUICK_TESTS))

test-needed: $(DEV)  ## what those two skip; a missing program is an error
	$(BIN)/python -m pytest -n $(NEEDED_WORKERS) --dist worksteal -q --needed $(TESTS)

# The tests' locked FastAPI needs a newer Starlette, so it is replaced with a release of the same age.
test-oldest:  ## `make test test-integration` with each dependency at its lower bound
	$(MAKE) setup VENV=build/oldest
	sed -n '/^dependencies/,/^]/s/^ *"\([^>]*\)>=\([^,"]*\).*/\1==\2/p' pyproject.toml \
	  | xargs build/oldest/bin/python -m pip install --quiet --no-warn-conflicts fastapi==0.116.1
	$(MAKE) test test-integration VENV=build/oldest

test-properties: $(DEV)  ## convergence of 3 to 30 nodes under random settings and faults; three minutes
	$(BIN)/python -m pytest tests/properties/test_convergence.py -q --hypothesis-profile deep --hypothesis-seed $(SEED)

test-containers: $(DEV)  ## real clusters in containers; the image must have been built
	$(BIN)/python -m pytest tests/containers --ignore-glob '*/test_attach*' -m containers -q --needed

test-attach: $(DEV)  ## `--attach` on Compose projects; needs the image and the real products
	$(BIN)/python -m pytest tests/containers/test_attach*.py -m containers -n 4 --dist loadfile -q --needed

test-kubernetes: $(DEV)  ## the commands and deploy/kubernetes on a real Kubernetes; needs root and the image
	$(BIN)/python -m pytest tests/deploy/test_real_kubernetes.py -m kubernetes -q --needed

test-nomad-api: $(DEV)  ## HashiCorp's tests of its Go client against our agents; needs Go and root
	$(BIN)/python -m pytest tests/interop/test_nomad_api.py -m nomad_api -q --needed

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

docs: $(DOCS)  ## build the manual into build/site; fails on a broken link
	$(BIN)/python -m mkdocs build

bench: $(DEV)
	$(BIN)/python -m bench

reproduce: $(DEV)  ## published numbers run again; writes docs/explanation/reproduction.md
	$(BIN)/python -m reproduce

lock:  ## renew the locks; needs uv on PATH
	uv pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-emit-index-url --no-header pyproject.toml -o requirements/runtime.txt
	uv pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-emit-index-url --no-header -c requirements/runtime.txt pyproject.toml --all-extras --group dev -o requirements/dev.txt
	uv pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-emit-index-url --no-header -c requirements/dev.txt pyproject.toml --extra cluster -o requirements/cluster.txt
	uv pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-emit-index-url --no-header -c requirements/dev.txt --group build -o requirements/build.txt
	uv pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-emit-index-url --no-header -c requirements/dev.txt --group docs -o requirements/docs.txt
	uv pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-emit-index-url --no-header --group go -o requirements/go.txt

clean:
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache
	find swimnomad -name '*.so' -delete

# Read by `run`: a current `nomad` command for tests/interop/test_nomad_command.py.

NOMAD_VERSION=1.11.3

# Install it from conda-forge into .venv, and put it on PATH. The tests use it only as a client.
install_nomad() {
  local prefix="$PWD/.venv/nomad"
  if [ ! -x "$prefix/bin/nomad" ]; then
    if ! command -v micromamba >/dev/null; then
      if command -v nomad >/dev/null; then return; fi
      echo "error: the tests need the nomad command: install micromamba, or put nomad $NOMAD_VERSION on PATH" >&2
      return 1
    fi
    echo "== installing nomad $NOMAD_VERSION"
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "nomad=$NOMAD_VERSION"
  fi
  export PATH="$prefix/bin:$PATH"
}

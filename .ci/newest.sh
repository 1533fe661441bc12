# Sourced by `run`: the newest Python, for the integration tests. The other stages use the machine's.

NEWEST_PYTHON=3.15

install_newest_python() {
  local prefix="$PWD/.venv/python$NEWEST_PYTHON"
  newest_python=$(command -v "python$NEWEST_PYTHON" || echo "$prefix/bin/python")
  if [ ! -x "$newest_python" ]; then
    echo "== installing Python $NEWEST_PYTHON"
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "python=$NEWEST_PYTHON"
  fi
  make_on_newest_python --silent setup
  # Both interpreters load the same C modules, so build them for the older one.
  .venv/bin/python scripts/compile_core.py
}

make_on_newest_python() { make "$@" VENV=.venv/newest PYTHON="$newest_python"; }

# Sourced by `run`: the integration tests, on the newest Python. `bare` runs the quick tests.

NEWEST_PYTHON=3.15

test_on_newest_python() {
  local work
  work=$(mktemp -d)
  if command -v "python$NEWEST_PYTHON" >/dev/null; then
    local python="python$NEWEST_PYTHON"
  else
    micromamba create --yes --quiet --prefix "$work/python" --channel conda-forge "python=$NEWEST_PYTHON"
    local python="$work/python/bin/python"
  fi
  git clone --quiet . "$work/swimnomad"
  make -C "$work/swimnomad" setup PYTHON="$python"
  make -C "$work/swimnomad" test-integration PYTHON="$python"
  rm -rf "$work"
}

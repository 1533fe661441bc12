# Read by `run`: the program with its core compiled, installed as users do it, gives the same journals.

# Hashes of the journals of the shipped scenarios for `sim`, by the package in the folder $1.
journal_hashes() {
  PYTHONPATH=$1 .venv/bin/python -P -m swimnomad run $(grep -L 'Backends: model' scenarios/*.yaml) --json - | grep -oE '"journal_sha256": ?"[0-9a-f]{64}"'
}

check_compiled_core() {
  local folder plain plain_job
  folder=$(mktemp -d)
  plain=$(mktemp)
  journal_hashes "$PWD" >"$plain" & # The compiler uses only one core.
  plain_job=$!
  SWIMNOMAD_COMPILE=all .venv/bin/python -m pip install --quiet --disable-pip-version-check --no-deps --target "$folder" .
  PYTHONPATH=$folder .venv/bin/python -P -c 'import swimnomad.protocol.swim.probe as probe; assert probe.__file__.endswith(".so")'
  PYTHONPATH=$folder .venv/bin/python -P -c 'import swimnomad.live.agent.program'
  journal_hashes "$folder" >"$folder/compiled"
  wait "$plain_job"
  diff "$plain" "$folder/compiled"
  echo "$(wc -l <"$plain") journals are the same"
  rm -rf "$folder" "$plain"
}

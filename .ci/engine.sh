# Read by `run`: a Docker engine for the tests in containers.

engine_answers() { docker version >/dev/null 2>&1; }

# Debian 12 has only docker-compose 1.29, and the README uses `docker compose`.
install_compose() {
  docker compose version >/dev/null 2>&1 && return
  install_from_conda docker-compose 5.5.1
  export DOCKER_CONFIG="$PWD/.venv/docker"
  mkdir -p "$DOCKER_CONFIG/cli-plugins"
  ln -sf "$(command -v docker-compose)" "$DOCKER_CONFIG/cli-plugins/"
}

# Make sure that an engine answers; one that we start ends with the shell. Where none can run,
# SWIMNOMAD_NO_ENGINE says why, and the tests that need one are skipped with that reason.
start_engine() {
  local missing=()
  engine_answers || command -v dockerd >/dev/null || missing+=(docker.io)
  command -v mmdebstrap >/dev/null || missing+=(mmdebstrap)
  if [ ${#missing[@]} -gt 0 ]; then
    install_packages "${missing[@]}"
  fi
  install_compose
  engine_answers && return
  echo "== starting a Docker engine"
  engine=$(mktemp -d)
  trap end_engine EXIT
  as_root dockerd --data-root "$engine/data" --exec-root "$engine/run" --pidfile "$engine/pid" >"$engine/log" 2>&1 &
  for _ in $(seq 60); do
    if engine_answers; then return; fi
    sleep 1
  done
  echo "== NO CLUSTER WILL RUN IN CONTAINERS: the engine did not start"
  SWIMNOMAD_NO_ENGINE="no Docker engine can run here: $(tail -n 1 "$engine/log")"
  export SWIMNOMAD_NO_ENGINE
}

# Build the image beside what comes next: most of the time it waits for the network.
begin_image() {
  [ -z "${SWIMNOMAD_NO_ENGINE:-}" ] || return 0
  image_log=$(mktemp)
  containers/build >"$image_log" 2>&1 &
  image=$!
}

wait_for_image() {
  [ -n "${image:-}" ] || return 0
  wait "$image" || { cat "$image_log"; return 1; }
  rm "$image_log"
  image=
}

end_engine() {
  if [ -f "$engine/pid" ]; then
    as_root kill "$(cat "$engine/pid")" || true
    wait || true
  fi
  as_root sh -c 'umount "$0"/run/netns/*' "$engine" 2>/dev/null || true # Only root can list it.
  as_root rm -rf --one-file-system "$engine"
}

# Read by `run`: a Docker engine for the tests in containers.

engine_answers() { docker version >/dev/null 2>&1; }

# Debian 12 has no package for Compose 2 or later.
install_compose() {
  docker compose version >/dev/null 2>&1 && return
  install_from_conda docker-compose 5.5.1
  export DOCKER_CONFIG="$PWD/.venv/docker"
  mkdir -p "$DOCKER_CONFIG/cli-plugins"
  ln -sf "$(command -v docker-compose)" "$DOCKER_CONFIG/cli-plugins/"
}

# This version treats services without replicas differently, and conda-forge does not have it.
# `go install` refuses the module, because of the directives in its go.mod.
install_compose_5_3() {
  local bin="$PWD/.venv/compose-5.3" module=github.com/docker/compose/v5@v5.3.1
  if [ ! -x "$bin/docker-compose-5.3" ]; then
    echo "== building Compose 5.3"
    go mod download "$module"
    CGO_ENABLED=0 go build -C "$(go env GOMODCACHE)/$module" -o "$bin/docker-compose-5.3" ./cmd
  fi
  export PATH="$bin:$PATH"
}

# Make sure that an engine answers; one that we start ends with the shell. Where none can run,
# SWIMNOMAD_NO_ENGINE says why, and the tests that need one are skipped with that reason.
start_engine() {
  [ -z "${SWIMNOMAD_NO_ENGINE:-}" ] || return 0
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
  # `run` has its own trap, which calls `end_engine`.
  [ -n "$(trap -p EXIT)" ] || trap end_engine EXIT
  as_root dockerd --data-root "$engine/data" --exec-root "$engine/run" --pidfile "$engine/pid" >"$engine/log" 2>&1 &
  for _ in $(seq 60); do
    if engine_answers; then return; fi
    sleep 1
  done
  echo "== NO CLUSTER WILL RUN IN CONTAINERS: the engine did not start"
  SWIMNOMAD_NO_ENGINE="no Docker engine can run here: $(tail -n 1 "$engine/log")"
  export SWIMNOMAD_NO_ENGINE
}

# Build the image in the background, because it mostly waits for the network. The build holds a
# lock, since the subshell of a stage cannot wait for its parent's job.
begin_image() {
  if [ -n "${SWIMNOMAD_NO_ENGINE:-}" ] || [ -f "$work/image.log" ]; then return; fi
  {
    flock 9
    { containers/build 9>&- || touch "$work/image.failed"; } >&9 2>&1 &
  } 9>"$work/image.log"
}

wait_for_image() {
  [ -z "${SWIMNOMAD_NO_ENGINE:-}" ] || return 0
  flock "$work/image.log" test ! -f "$work/image.failed" || { cat "$work/image.log"; return 1; }
}

end_engine() {
  [ -n "${engine:-}" ] || return 0
  if [ -f "$engine/pid" ]; then
    as_root kill "$(cat "$engine/pid")" || true
    wait || true
  fi
  as_root sh -c 'umount "$0"/run/netns/*' "$engine" 2>/dev/null || true # Only root can list it.
  as_root rm -rf --one-file-system "$engine"
}

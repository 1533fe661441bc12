# Sourced by `run`: installs what the selected stages need.

install_packages() {
  echo "== installing $*"
  as_root apt-get update -qq
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

# Fill .venv in the background, on the core that `bare` leaves idle while it installs and waits.
# The C modules are built later, because installing a compiler would change the bare machine.
begin_venv() {
  nice -n 19 make --old-file .venv/.checkout .venv/.dev .venv/.docs &
  venv_job=$!
}

install_venv() {
  if [ -n "${venv_job:-}" ]; then wait "$venv_job"; fi
  venv_job=
  command -v cc >/dev/null || install_packages gcc libc6-dev
  # Install now: a parallel stage would take an installation for an interrupted one.
  make --silent setup .venv/.docs
}

# Install the missing ones of these programs, each given as PROGRAM:PACKAGE.
install_programs() {
  local missing=() needed
  for needed in "$@"; do
    as_root which "${needed%:*}" >/dev/null || missing+=("${needed#*:}")
  done
  [ ${#missing[@]} = 0 ] || install_packages "${missing[@]}"
}

install_go() {
  if command -v go >/dev/null; then return; fi
  echo "== installing Go"
  .venv/bin/python -m pip install --quiet --require-hashes -r requirements/go.txt
  export PATH="$PWD/.venv/bin:$PATH"
}

install_for() {
  install_venv
  if [[ $* =~ compose|containers|attach|kubernetes ]]; then
    install_programs curl:curl
    start_engine
    begin_image
  fi
  if [[ $* =~ smoke ]]; then
    install_programs serf:serf curl:curl
    install_nomad
  fi
  if [[ $* =~ real-time|long|hosts|containers|nomad-api|attach|kubernetes ]]; then
    install_programs serf:serf ip:iproute2 nft:nftables chromium:chromium curl:curl \
      openssl:openssl ping:iputils-ping fping:fping mtr:mtr-tiny jq:jq strace:strace \
      tcpdump:tcpdump tshark:tshark nc:netcat-openbsd node:nodejs java:default-jdk-headless
    install_go
    install_products
  fi
  if [[ $* =~ containers ]]; then install_compose_5_3; fi
  if [[ $* =~ kubernetes ]]; then install_kubernetes; fi
}

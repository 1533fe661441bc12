# Read by `run`: the README's two commands, where nothing but Python, make and git is installed.

# Let the shell words that follow see only that; as an ordinary user, also where we are root.
on_bare_machine() {
  local words=(env -i "HOME=$bare/home" "PATH=$bare/bin" LANG=C.UTF-8) name
  while IFS= read -r name; do # how packages are reached from here
    words+=("$name=${!name}")
  done < <(compgen -e | grep -E '^(PIP_.*|SSL_CERT_.*|.*_CA_BUNDLE|.*_proxy|.*_PROXY)$')
  if [ "$(id -u)" = 0 ]; then words=(setpriv --reuid nobody --regid nogroup --clear-groups "${words[@]}"); fi
  (cd "$bare/swimnomad" && "${words[@]}" "$@" </dev/null)
}

# A folder with the programs of Debian's smallest system, make and git, and one with a clone.
make_bare_machine() {
  bare=$(mktemp -d)
  trap 'as_root rm -rf "$bare"' EXIT # Each stage has its own subshell.
  mkdir -p "$bare/bin" "$bare/home/.config/pip"
  local packages program file
  mapfile -t packages < <(dpkg-query --show --showformat '${Priority} ${Package}\n' | sed -n 's/^required //p')
  dpkg --listfiles "${packages[@]}" make git | grep -E '^(/usr)?/s?bin/[^/]+$' | xargs ln -sft "$bare/bin"
  ln -sf "$(command -v awk)" "$bare/bin/" # any of several packages
  for file in "$HOME/.config/pip/pip.conf" "$HOME/.pip/pip.conf"; do
    if [ -f "$file" ]; then cp "$file" "$bare/home/.config/pip/"; fi
  done
  git clone --quiet . "$bare/swimnomad"
  if [ "$(id -u)" = 0 ]; then chown -R nobody:nogroup "$bare"; fi
  put_python
}

test_on_bare_machine() {
  make_bare_machine
  on_bare_machine make demo
  on_bare_machine make test
}

# Put Python on the bare machine's PATH. It is called by its real path, because a shim or a link may
# be in root's home, which the ordinary user cannot read.
put_python() {
  local python
  python=$("${PYTHON:-python3}" -c 'import os, sys; print(os.path.realpath(sys.executable))')
  printf '#!/bin/sh\nexec %q "$@"\n' "$python" >"$bare/bin/python3.new"
  chmod 755 "$bare/bin/python3.new"
  mv -f "$bare/bin/python3.new" "$bare/bin/python3"
  on_bare_machine python3 -c '' ||
    { echo "error: an ordinary user cannot run $python; set PYTHON to another one" >&2 && return 1; }
}

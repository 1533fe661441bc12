# Sourced by `run`: the programs of `scripts/with_kubernetes.sh`.

install_kubernetes() {
  local prefix="$PWD/.venv/kubernetes" missing=()
  command -v containerd >/dev/null || missing+=(containerd runc)
  [ -d /usr/lib/cni ] || missing+=(containernetworking-plugins)
  [ ${#missing[@]} = 0 ] || install_packages "${missing[@]}"
  if [ ! -x "$prefix/bin/helm" ] && command -v micromamba >/dev/null; then
    echo "== installing Kubernetes"
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge etcd coredns \
      kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0
  fi
  export PATH="$prefix/bin:$PATH"
}

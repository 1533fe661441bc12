#!/usr/bin/env bash
# Runs a command next to a new one-node Kubernetes, in namespaces that have no route out. Everything
# ends with the command. Run it as root; `.ci/kubernetes.sh` shows where the programs come from.
#
#   scripts/with_kubernetes.sh COMMAND...
#
# The command finds a KUBECONFIG, and its directory in SWIMNOMAD_KUBERNETES. It can reach the pods,
# whereas the network namespace `workstation` reaches only the API server. There is no kube-proxy,
# so only headless Services work. There is no storage class, and no NetworkPolicy is enforced.
set -euo pipefail
NODE=10.250.0.1 WORKSTATION=10.250.0.2 POD_NETWORK=10.244.0.0/22 DNS=10.244.0.1 START_SECONDS=180
CANNOT_START=77 # The exit status if this machine cannot run Kubernetes.

prepare_host() {
  hostname node
  mount --make-rshared /
  for directory in /run /var/log /var/lib/cni /var/lib/kubelet; do
    mkdir -p "$directory"
    mount -t tmpfs tmpfs "$directory"
  done
  # The kubelet writes these settings, which no namespace isolates, unless they have these values.
  for setting in vm/overcommit_memory:1 vm/panic_on_oom:0 kernel/panic:10 kernel/panic_on_oops:1 \
    kernel/keys/root_maxkeys:1000000 kernel/keys/root_maxbytes:25000000; do
    if [ -e "/proc/sys/${setting%:*}" ]; then
      stand_in=$(mktemp -p /run)
      echo "${setting#*:}" >"$stand_in"
      mount --bind "$stand_in" "/proc/sys/${setting%:*}"
    fi
  done
  ip link set lo up
  ip netns add workstation
  ip link add uplink type veth peer uplink netns workstation
  ip address add "$NODE/24" dev uplink
  ip link set uplink up
  ip -n workstation address add "$WORKSTATION/24" dev uplink
  ip -n workstation link set uplink up
  ip -n workstation link set lo up
}

start() { "$@" >"$1.log" 2>&1 & }

wait_for() {
  until "$@" >/dev/null 2>&1; do
    if ((SECONDS > START_SECONDS)); then
      tail -n 5 ./*.log >&2
      echo "error: Kubernetes did not start within $START_SECONDS s" >&2
      exit "$CANNOT_START"
    fi
    sleep 0.5
  done
}

start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl genrsa -out signing.key 2048 2>/dev/null
  kubectl config set-cluster test --server "https://$NODE:6443" --insecure-skip-tls-verify
  kubectl config set-credentials admin --token "$token"
  kubectl config set-context test --cluster test --user admin
  kubectl config use-context test
  start etcd --data-dir /run/etcd
  # The watch cache needs a newer etcd than conda-forge has.
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --watch-cache=false \
    --advertise-address "$NODE" --cert-dir certificates --service-cluster-ip-range 10.96.0.0/24 \
    --token-auth-file tokens.csv --authorization-mode RBAC --service-account-issuer https://node \
    --service-account-key-file signing.key --service-account-signing-key-file signing.key \
    --kubelet-preferred-address-types InternalIP
  wait_for kubectl get --raw /readyz
  local client=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
  start kube-controller-manager "${client[@]}" --service-account-private-key-file signing.key \
    --root-ca-file certificates/apiserver.crt
  start kube-scheduler "${client[@]}"
  cat >Corefile <<END
cluster.local {
  kubernetes {
    kubeconfig $KUBECONFIG test
    ttl 1
  }
}
END
  start coredns -conf Corefile
}

start_node() {
  mkdir cni
  cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "bridge", "isGateway": true, "ipam": {"type": "host-local", "subnet": "$POD_NETWORK"}}
]}
END
  cat >containerd.toml <<END
version = 2
root = "$PWD/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "test/pause:1"
restrict_oom_score_adj = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni" }
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDomain: cluster.local
clusterDNS: [$DNS]
resolvConf: ""
# Leave the machine's own resources alone.
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
makeIPTablesUtilChains: false
oomScoreAdj: 0
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
END
  start containerd --config containerd.toml
  wait_for ctr version
  start kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "$NODE" \
    --cert-dir certificates
  wait_for kubectl wait node/node --for condition=Ready --timeout 5s
}

clean_up() {
  rm -rf --one-file-system "$SWIMNOMAD_KUBERNETES"
  rmdir /sys/fs/cgroup/{,*/}k8s.io/*/ 2>/dev/null || true # This removes only empty cgroups.
}

if [ $$ = 1 ] && [ -n "${SWIMNOMAD_KUBERNETES:-}" ]; then
  export KUBECONFIG=$SWIMNOMAD_KUBERNETES/kubeconfig
  prepare_host
  pushd "$SWIMNOMAD_KUBERNETES" >/dev/null
  start_control_plane >/dev/null
  start_node
  popd >/dev/null
  "$@"
else
  unshare --net --mount --uts --pid --fork true || exit "$CANNOT_START"
  SWIMNOMAD_KUBERNETES=$(mktemp -d)
  export SWIMNOMAD_KUBERNETES
  trap clean_up EXIT
  unshare --net --mount --uts --pid --mount-proc --fork --kill-child "$0" "$@"
fi

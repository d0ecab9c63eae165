#!/usr/bin/env bash
# Runs test/kubernetes on a Kubernetes of one node with real pods. The cluster has namespaces and
# cgroups of its own and no route to the outside, and it ends with this script.
# Arguments replace the tests: `scripts/test-kubernetes.sh bash` gives a shell in the cluster.
# The exit code is 3 when this machine cannot run it; CONTRIBUTING.md lists what it needs.
set -euo pipefail
cd "$(dirname "$0")/.."

PROGRAMS="containerd ctr runc iptables conntrack ip unshare gcc openssl curl mmdebstrap strip etcd
  kube-apiserver kube-controller-manager kube-scheduler kube-proxy kubelet kubectl helm coredns
  prometheus pebble pebble-challtestsrv /usr/lib/cni/bridge"

cannot() {
  echo "this machine cannot run the test: $1"
  exit 3
}

[ "$(id -u)" = 0 ] || cannot "it needs root"
[ -d /sys/fs/cgroup/cpu ] || cannot "it needs cgroups v1"
missing=$(for program in $PROGRAMS; do command -v "$program" >/dev/null || echo "$program"; done)
[ -z "$missing" ] || cannot "these programs are not in PATH: ${missing//$'\n'/ }"

work=$(mktemp -d /tmp/piko-kubernetes.XXXXXX)
groups=()
cluster=
finish() {
  if [ -n "$cluster" ]; then
    kill -KILL "$cluster" 2>/dev/null || true
    wait "$cluster" 2>/dev/null || true
  fi
  for group in "${groups[@]}"; do
    # The kernel takes a moment to end the processes of the namespace.
    for _ in $(seq 20); do
      find "$group" -depth -type d -exec rmdir {} + 2>/dev/null && break
      sleep 0.5
    done
  done
  rm -rf "$work"
}
trap finish EXIT

# The images need the registries of Debian and npm, which the cluster does not reach.
node --import tsx test/kubernetes/images.ts "$work"

# New cgroups below the present ones, so that the limits of the caller still hold.
while IFS=: read -r _ name path; do
  name=${name#name=}
  parent=/sys/fs/cgroup/${name:-unified}${path%/}
  group=$parent/piko-kubernetes-$$
  mkdir "$group"
  groups+=("$group")
  case $name in
    cpuset) for file in cpus mems; do cat "$parent/cpuset.$file" >"$group/cpuset.$file"; done ;;
    # Some thirty processes would otherwise get the share of one.
    cpu) echo 2048 >"$group/cpu.shares" ;;
  esac
done <<<"$(cat /proc/self/cgroup)"

[ $# != 0 ] || set -- timeout 1800 node node_modules/vitest/vitest.mjs run --project kubernetes
(
  for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
  exec unshare --net --mount --uts --ipc --cgroup --pid --kill-child --mount-proc \
    test/kubernetes/one-node.sh "$work" "$@"
) <&0 &
cluster=$!
status=0
wait "$cluster" || status=$?
cluster=
exit "$status"

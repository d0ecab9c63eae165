#!/usr/bin/env bash
# one-node.sh FOLDER COMMAND…: starts a Kubernetes of one node, and runs the command beside it.
# It is the first process of the namespaces that scripts/test-kubernetes.sh makes.
#
# Services, DNS, probes, limits, volumes, quotas and Pod Security are real. NetworkPolicy is not
# enforced. Tests write the DNS records of example.com to example.zone, and give BALANCER to a Service.
set -euo pipefail
[ $$ = 1 ] || { echo "run scripts/test-kubernetes.sh"; exit 2; }
clone=$PWD work=$1
shift
NODE=198.18.0.1 API=198.19.0.1 DNS=198.19.0.10 BALANCER=198.19.1.1
export KUBECONFIG=$work/kubeconfig HOME=$work PIKO_CLUSTER_FOLDER=$work
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY

start() { "$@" >"logs/$1.log" 2>&1 </dev/null & }
retry() {
  local end=$((SECONDS + 150))
  until "$@" >logs/retry.log 2>&1; do
    ((SECONDS < end)) || { echo "gave up: $*"; tail -n 3 logs/*; exit 1; }
    sleep 1
  done
}

cd "$work"
mkdir logs var-lib var-log cni sysctl pause volumes
hostname one
mount -t tmpfs tmpfs /run
mount --bind var-lib /var/lib
mount --bind var-log /var/log
mount -t sysfs sysfs /sys
if grep -q '^[1-9]' /proc/self/cgroup; then
  mount -t tmpfs tmpfs /sys/fs/cgroup
else
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  sed -E 's/\S+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
fi
while IFS=: read -r _ name _; do
  [ -n "$name" ] || continue
  mkdir "/sys/fs/cgroup/${name#name=}"
  mount -t cgroup -o "${name/#name=/none,name=}" cgroup "/sys/fs/cgroup/${name#name=}"
done </proc/self/cgroup
# The kubelet would set these for the whole machine. It gets plain files instead.
for name in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops} \
  kernel/keys/root_max{keys,bytes}; do
  cat "/proc/sys/$name" >"sysctl/${name##*/}"
  mount --bind "sysctl/${name##*/}" "/proc/sys/$name"
done
echo "nameserver $DNS" >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
mount --make-rshared /

ip link set lo up
ip link add cni0 type bridge
ip addr add $NODE/24 dev cni0
ip link set cni0 up
ip addr add $DNS/32 dev lo
ip route add 198.19.0.0/16 dev cni0 src $NODE
# Both belong to this network namespace.
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables

{
  openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.crt -days 2 -subj /CN=one \
    -addext "subjectAltName=IP:$NODE,IP:$API,DNS:kubernetes.default.svc"
  openssl genrsa -out accounts.key 2048
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  kubectl config set-cluster one --server https://$NODE:6443 --certificate-authority api.crt
  kubectl config set-credentials admin --token "$token"
  kubectl config set-context one --cluster one --user admin
  kubectl config use-context one
} >logs/keys.log 2>&1

cat >cni/10.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
  "ipam": { "type": "host-local", "subnet": "198.18.0.0/24", "routes": [{ "dst": "0.0.0.0/0" }] }
}] }
END
cat >containerd.toml <<END
version = 2
[plugins."io.containerd.internal.v1.opt"]
path = "$work/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$work/cni" }
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: $(ulimit -n)
clusterDNS: [$DNS]
clusterDomain: cluster.local
resolvConf: ""
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 100Mi }
volumePluginDir: $work/plugins
authorization: { mode: AlwaysAllow }
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
END
echo '@ 30 SOA ns ops 1 30 30 30 30' >example.zone
# The times are those of kubeadm.
cat >Corefile <<END
cluster.local {
  bind $DNS
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG
    ttl 30
  }
  cache 30
}
example.com {
  bind $DNS
  file example.zone {
    reload 1s
  }
}
_acme-challenge.piko.example.com {
  bind $DNS
  forward . $BALANCER
}
END

start containerd --config containerd.toml
start etcd --data-dir etcd --unsafe-no-fsync
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $NODE \
  --service-cluster-ip-range 198.19.0.0/24 --tls-cert-file api.crt --tls-private-key-file api.key \
  --token-auth-file tokens.csv --authorization-mode RBAC \
  --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
  --service-account-issuer https://kubernetes.default.svc.cluster.local \
  --kubelet-preferred-address-types InternalIP

# import_image DIRECTORY TAG CONFIG: imports a directory as a single-layer image.
import_image() {
  tar -C "$1" -cf layer.tar .
  cat >config.json <<END
{ "architecture": "$(dpkg --print-architecture)", "os": "linux", "config": $3,
  "rootfs": { "type": "layers", "diff_ids": ["sha256:$(sha256sum <layer.tar | cut -d' ' -f1)"] } }
END
  cat >manifest.json <<END
[{ "Config": "config.json", "RepoTags": ["$2"], "Layers": ["layer.tar"] }]
END
  tar -cf "$1.tar" manifest.json config.json layer.tar
  retry ctr -n k8s.io images import "$1.tar"
}

# The image that holds the namespaces of each pod.
echo 'int pause(void); int main(void) { for (;;) pause(); }' | gcc -static -Os -x c - -o pause/pause
import_image pause localhost/pause:1 '{ "Entrypoint": ["/pause"] }'
# A substitute for the Docker Hub image that the kubectl guide runs.
mkdir -p busybox/{bin,tmp}
cp "$(command -v busybox)" busybox/bin
for applet in cat httpd sh tar test; do ln -s busybox "busybox/bin/$applet"; done
import_image busybox docker.io/library/busybox:stable '{ "Env": ["PATH=/bin"] }'
for image in images/piko_*_image.tar; do
  version=$(cut -d_ -f2 <<<"$image")
  retry ctr -n k8s.io images import --index-name "registry.example.com/piko:$version" "$image"
done

retry kubectl get --raw /readyz
start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false \
  --service-account-private-key-file accounts.key --root-ca-file api.crt \
  --flex-volume-plugin-dir "$work/plugins"
start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false
start kubelet --kubeconfig "$KUBECONFIG" --config kubelet.yaml --node-ip $NODE
start kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr 198.18.0.0/24 --oom-score-adj 0 \
  --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 \
  --conntrack-tcp-timeout-close-wait 0
start coredns -conf Corefile

# Volumes are folders, to which the default storage class binds.
cat >volumes.yaml <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
END
for number in $(seq 50); do
  mkdir "volumes/$number"
  cat >>volumes.yaml <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-$number }
spec:
  storageClassName: local
  capacity: { storage: 1Gi }
  accessModes: [ReadWriteOnce]
  local: { path: $work/volumes/$number }
  nodeAffinity:
    required:
      nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }]
END
done
retry kubectl apply -f volumes.yaml
retry kubectl wait --for=condition=Ready node/one --timeout=1s
retry kubectl get serviceaccount default

cd "$clone"
"$@"

#!/usr/bin/env bash
# Builds a release, and tests its image, charts and executables, its publishing and the demo. The
# container engine and the registries run in a separate network namespace, and are removed afterwards.
# Requires root, apt-get, Helm 3.19+, Docker Compose, and Pebble or Go 1.27. Two tests are skipped
# without cosign 3 and gh. If micromamba is available, it installs the programs that are missing.
# The exit code is 3 when this machine cannot run a container engine.
set -euo pipefail
cd "$(dirname "$0")/.."

PACKAGES="bind9 postgresql curl iptables iproute2 mmdebstrap debian-archive-keyring skopeo zip binutils binutils-aarch64-linux-gnu qemu-user qemu-user-static libc6-arm64-cross libstdc++6-arm64-cross libgcc-s1-arm64-cross libatomic1 libatomic1-arm64-cross"
# Docker's own packages, which GitHub's runners have, conflict with docker.io.
command -v dockerd >/dev/null || PACKAGES+=" docker.io"
VERDACCIO=verdaccio@6.8.0

unsupported() {
  echo "this machine cannot run a container engine: $1"
  exit 3
}

[ "$(id -u)" = 0 ] || unsupported "root privileges are required"
command -v apt-get >/dev/null || unsupported "apt-get is required"
if ! command -v helm >/dev/null && ! command -v micromamba >/dev/null; then
  echo "helm is not installed; see https://helm.sh/docs/intro/install" >&2
  exit 1
fi
apt-get update -qq
missing=()
for package in $PACKAGES; do
  dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing+=("$package")
done
if [ "${#missing[@]}" != 0 ]; then
  echo "installing ${missing[*]}"
  DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}" >/dev/null
fi

work=$(mktemp -d /tmp/piko-deploy.XXXXXX)
netns=piko-deploy-$$
engine=
cleanup() {
  if [ -n "$engine" ]; then
    kill "$engine" 2>/dev/null || true
    wait "$engine" 2>/dev/null || true
  fi
  ip netns delete "$netns" 2>/dev/null || true
  rm -rf "$work"
}
trap cleanup EXIT

# The network namespace isolates the tests' containers and ports from the host.
ip netns add "$netns" || unsupported "network namespaces cannot be created"
ip -netns "$netns" link set lo up
export DOCKER_HOST=unix://$work/docker.sock
# The engine leaves a mount behind for `--network host`, which would block the removal of $work.
# In its own mount namespace, its mounts disappear when it exits.
unshare --mount --propagation slave \
  nsenter --net="/run/netns/$netns" dockerd --data-root "$work/data" --exec-root "$work/exec" \
  --host "$DOCKER_HOST" --pidfile "$work/docker.pid" >"$work/docker.log" 2>&1 &
engine=$!
for _ in $(seq 60); do
  docker version >/dev/null 2>&1 && break
  kill -0 "$engine" 2>/dev/null || break
  sleep 0.5
done
if ! docker version >/dev/null 2>&1; then
  tail -3 "$work/docker.log"
  unsupported "dockerd failed to start"
fi

# Run the steps that download packages first, because the tests have no network access.
echo "installing test tools into a temporary directory"
tools=()
command -v helm >/dev/null || tools+=(kubernetes-helm)
command -v cosign >/dev/null || tools+=(cosign)
command -v gh >/dev/null || tools+=(gh)
# A separate client configuration keeps the Compose plugin out of the user's home directory.
export DOCKER_CONFIG=$work/client
docker compose version >/dev/null 2>&1 || tools+=(docker-compose)
command -v pebble-challtestsrv >/dev/null || command -v go >/dev/null || tools+=(go-nocgo)
if [ "${#tools[@]}" != 0 ] && command -v micromamba >/dev/null; then
  micromamba create --quiet --yes --prefix "$work/conda" --channel conda-forge "${tools[@]}"
fi
npm install --prefix "$work/npm" --no-save --ignore-scripts --silent "$VERDACCIO"
# Only unpack the OCI registry, because installing its package would start a service on the host.
(cd "$work" && apt-get download -qq docker-registry && dpkg-deb --extract docker-registry_*.deb oci)
export PATH="$PATH:$work/conda/bin:$work/npm/node_modules/.bin:$work/oci/usr/bin:$work/go"
if ! docker compose version >/dev/null 2>&1; then
  compose=$(PATH=$work/conda/bin:$PATH command -v docker-compose) || {
    echo "Docker Compose is not installed; see https://docs.docker.com/compose/install" >&2
    exit 1
  }
  mkdir -p "$DOCKER_CONFIG/cli-plugins"
  ln -s "$compose" "$DOCKER_CONFIG/cli-plugins/docker-compose"
fi
command -v pebble-challtestsrv >/dev/null ||
  GOBIN=$work/go go install github.com/letsencrypt/pebble/v2/cmd/...@v2.10.3

echo "building a release"
make --no-print-directory piko
# test/deploy/registries.ts serves this address. The names are upper-case, as they can be on GitHub.
export PIKO_IMAGE=127.0.0.1:25000/Example/Piko PIKO_NPM_NAME=@example/piko
export PIKO_SOURCE_URL=https://github.com/Example/Piko PIKO_ARTEFACTS=$work/release
node --import tsx scripts/release.ts "$(node -p 'require("./package.json").version')" "$work"
docker load --quiet --input "$(echo "$PIKO_ARTEFACTS"/piko_*_linux_arm64_image.tar)"
docker tag piko:latest piko:arm64
node --import tsx scripts/image.ts
echo "building NGINX and Prometheus images from Debian packages"
mmdebstrap --quiet --variant=minbase --include=ca-certificates,nginx-light,prometheus \
  --keyring=/usr/share/keyrings/debian-archive-keyring.gpg bookworm - |
  docker import - piko-deploy-base:latest >/dev/null
image() {
  printf 'FROM piko-deploy-base:latest\nENTRYPOINT %s\n' "$2" | docker build --quiet --tag "$1" - >/dev/null
}
image nginx:1.27 '["/usr/sbin/nginx", "-g", "daemon off;"]'
image prom/prometheus:v3.1.0 '["/usr/bin/prometheus", "--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/tmp/prometheus"]'

nsenter --net="/run/netns/$netns" timeout 3600 npx vitest run --project deploy

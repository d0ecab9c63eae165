#!/usr/bin/env bash
# Runs test/systemd in containers that boot a real systemd and have no external network.
# PIKO_DEBIAN lists the releases to test. Alternatively, PIKO_SYSTEMD_ROOT lists root filesystems
# that were built as below.
set -euo pipefail

[ "$(id -u)" = 0 ] || { echo 'make test-systemd needs root' >&2; exit 1; }
missing=$(for program in systemd-nspawn mmdebstrap ip unshare nsenter strip pebble; do
  PATH=$PATH:$HOME/go/bin command -v "$program" >/dev/null || printf ' %s' "$program"
done)
[ -z "$missing" ] || { echo "these programs are missing:$missing; see test/systemd/README.md" >&2; exit 1; }

read -ra roots <<<"${PIKO_SYSTEMD_ROOT:-}"
if [ ${#roots[@]} = 0 ]; then
  for release in ${PIKO_DEBIAN:-bookworm trixie}; do
    root=$PWD/node_modules/.cache/systemd-$release
    roots+=("$root")
    [ ! -d "$root" ] || continue
    rm -rf "$root.half"
    mkdir -p "$(dirname "$root")"
    mmdebstrap --variant=minbase --format=directory \
      --include=systemd,dbus,procps,curl,ca-certificates,sudo,libatomic1,libstdc++6 \
      --include=openssh-server,openssh-client \
      "$release" "$root.half" "${PIKO_DEBIAN_MIRROR:-http://deb.debian.org/debian}"
    mv "$root.half" "$root"
  done
fi
# Download the Node binaries for the executables while the network is still available.
node --import tsx scripts/shipped-nodes.ts >/dev/null

# Each systemd instance gets its own cgroups, nested under this shell's.
groups=()
trap 'find "${groups[@]:-/dev/null}" -depth -type d -exec rmdir {} + || true' EXIT
while IFS=: read -r _ name path; do
  case $name in
    name=systemd) top=/sys/fs/cgroup/systemd ;;
    '') top=$(findmnt --first-only --noheadings --types cgroup2 --output TARGET) || continue ;;
    *) continue ;;
  esac
  mkdir "$top${path%/}/piko-systemd-$$"
  groups+=("$top${path%/}/piko-systemd-$$")
done </proc/self/cgroup
export PIKO_SYSTEMD_GROUPS="${groups[*]}"

for root in "${roots[@]}"; do
  echo "Debian $(cat "$root/etc/debian_version")"
  PIKO_SYSTEMD_ROOT=$root unshare --net --mount --pid --fork --kill-child --mount-proc bash -ec '
    mount -t tmpfs tmpfs /run
    ip link set lo up
    node node_modules/vitest/vitest.mjs run --project systemd --bail 1 "$@"; exit' - "$@"
done

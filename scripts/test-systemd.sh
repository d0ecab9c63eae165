#!/usr/bin/env bash
# Runs test/systemd in containers that boot a real systemd and have no external network.
# Set PIKO_SYSTEMD_ROOT to reuse a root filesystem that was built as below.
set -euo pipefail

[ "$(id -u)" = 0 ] || { echo 'make test-systemd needs root' >&2; exit 1; }
missing=$(for program in systemd-nspawn mmdebstrap ip unshare nsenter strip pebble; do
  PATH=$PATH:$HOME/go/bin command -v "$program" >/dev/null || printf ' %s' "$program"
done)
[ -z "$missing" ] || { echo "these programs are missing:$missing; see test/systemd/README.md" >&2; exit 1; }

export PIKO_SYSTEMD_ROOT=${PIKO_SYSTEMD_ROOT:-$PWD/node_modules/.cache/systemd-ssh-root}
if [ ! -d "$PIKO_SYSTEMD_ROOT" ]; then
  rm -rf "$PIKO_SYSTEMD_ROOT.half"
  mkdir -p "$(dirname "$PIKO_SYSTEMD_ROOT")"
  mmdebstrap --variant=minbase --format=directory \
    --include=systemd,dbus,procps,curl,ca-certificates,sudo,libatomic1,libstdc++6 \
    --include=openssh-server,openssh-client \
    bookworm "$PIKO_SYSTEMD_ROOT.half"
  mv "$PIKO_SYSTEMD_ROOT.half" "$PIKO_SYSTEMD_ROOT"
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

unshare --net --mount --pid --fork --kill-child --mount-proc bash -ec '
  mount -t tmpfs tmpfs /run
  ip link set lo up
  node node_modules/vitest/vitest.mjs run --project systemd --bail 1 "$@"; exit' - "$@"

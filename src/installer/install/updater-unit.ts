import { dirname, join } from 'node:path'
import { getSlots } from './installation.ts'
import { LOCK_PATH } from './installer-lock.ts'
import type { Machine } from './machine.ts'
import { ARGUMENTS_VARIABLE } from './run-detached.ts'
import { getInstanceName, type ServiceNames } from './service-names.ts'
import { INSTALL_MARKER, quoteExecArgument, ROOT_PATH, UNIT_DIR } from './unit-file.ts'
import { UPDATE_SETTINGS_FILE } from './update-settings.ts'

interface Updater {
  /** Starts the unit's description. */
  readonly purpose: string
  /** The program's path within the slot. */
  readonly program: string
  readonly flag: string
}

/** Returns a service that runs `piko upgrade` as root, from an agent's committed slot. */
export function formatUpdaterUnit(
  names: ServiceNames,
  { purpose, program, flag }: Updater,
  machine: Machine,
): string {
  const [a, b] = Object.values(getSlots(names, machine))
    .map(({ programDir }) => programDir)
    .toSorted()
  const script = [
    `slot=${b}`,
    `grep -qF ${a}/ ${UNIT_DIR}/${names.unit} && slot=${a}`,
    `[ -e $slot/${UPDATE_SETTINGS_FILE} ] && [ -e $slot/${program} ] || exit 0`,
    `export PATH=${join('$slot', dirname(program))}:${ROOT_PATH}`,
    `exec $slot/${program} upgrade --name=${getInstanceName(names)} ${flag}`,
  ].join('; ')
  return `${INSTALL_MARKER}
[Unit]
Description=${purpose} of ${names.description}
After=network-online.target

[Service]
Type=oneshot
# Takes the installer's lock, and runs a program of the committed slot, never one on trial.
ExecStart=/usr/bin/env flock ${LOCK_PATH} sh -c ${quoteExecArgument(script)}
Environment=${ARGUMENTS_VARIABLE}=[]
Environment=PATH=${ROOT_PATH}
SyslogIdentifier=piko-update
TimeoutStartSec=2h
# Other users could hold the lock if they could open its file.
UMask=0077
# These limit accidents. They cannot confine a process that writes units.
NoNewPrivileges=yes
ProtectSystem=yes
ProtectHome=read-only
ReadWritePaths=/usr/local /var/lib
PrivateDevices=yes
ProtectKernelTunables=yes
ProtectKernelModules=yes
ProtectControlGroups=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
LockPersonality=yes
`
}

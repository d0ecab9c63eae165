import { join } from 'node:path'
import { UPDATE_STATUS_VARIABLE } from '#core/protocol/updates.ts'
import { VERSION } from '#std/version.ts'
import { getSlots, type Slot } from './installation.ts'
import { commandStep, fileStep, type Machine, type Step } from './machine.ts'
import { ARGUMENTS_VARIABLE, LOCK_PATH } from './run-detached.ts'
import { getInstanceName, type ServiceNames } from './service-names.ts'
import { INSTALL_MARKER, quoteExecArgument, ROOT_PATH, UNIT_DIR } from './unit-file.ts'
import { UPDATE_SETTINGS_FILE, type UpdateSettings } from './update-settings.ts'
import {
  buildUpdateStatus,
  formatUpdateState,
  getUpdatePaths,
  readUpdateState,
  RESERVE_BYTES,
} from './update-state.ts'

/** The delay also applies after a boot, and some devices are powered only briefly. */
const RANDOM_DELAY_S_MAX = 600

/** Returns the directive that tells an agent where its update status is. */
export function getStatusDirective(names: ServiceNames): string {
  return `Environment=${UPDATE_STATUS_VARIABLE}=${getUpdatePaths(names).status}`
}

export function planUpdateFiles(
  { programDir }: Slot,
  settings: UpdateSettings | undefined,
): Step[] {
  if (settings === undefined) return []
  const file = join(programDir, UPDATE_SETTINGS_FILE)
  return [{ file, content: JSON.stringify(settings), mode: 0o600, isSecret: true }]
}

/** Plans an agent's update timer and status file or, without settings, their removal. */
export function planUpdateTimer(
  names: ServiceNames,
  settings: UpdateSettings | undefined,
  machine: Machine,
): Step[] {
  if (names.program !== 'agent') return []
  const unitName = `piko-update@${getInstanceName(names)}`
  const [timer, service] = [`${unitName}.timer`, `${unitName}.service`]
  const { directory, status, reserve } = getUpdatePaths(names)
  if (settings === undefined) {
    const removeState = machine.stat(directory) ? [commandStep('rm', '-rf', directory)] : []
    if (machine.stat(join(UNIT_DIR, timer)) === undefined) return removeState
    return [
      commandStep('systemctl', 'disable', '--now', timer),
      commandStep('systemctl', 'stop', service),
      // Unlike a name, a pattern is not an error if the unit is not loaded.
      commandStep('systemctl', 'reset-failed', service.replace('@', '[@]')),
      commandStep('rm', '-f', join(UNIT_DIR, timer), join(UNIT_DIR, service)),
      commandStep('systemctl', 'daemon-reload'),
      ...removeState,
    ]
  }
  const state = readUpdateState(names, VERSION, machine)
  return [
    commandStep('install', '-d', '-m', '755', directory),
    fileStep(
      status,
      formatUpdateState({ ...buildUpdateStatus(names, settings, machine), ...state }),
    ),
    commandStep('dd', 'if=/dev/urandom', `of=${reserve}`, `bs=${RESERVE_BYTES}`, 'count=1'),
    fileStep(join(UNIT_DIR, service), formatService(names, machine)),
    fileStep(join(UNIT_DIR, timer), formatTimer(names, settings)),
    commandStep('systemctl', 'enable', '--now', timer),
  ]
}

function formatService(names: ServiceNames, machine: Machine): string {
  const [a, b] = Object.values(getSlots(names, machine))
    .map(({ programDir }) => programDir)
    .toSorted()
  const script = [
    `slot=${b}`,
    `grep -qF ${a}/ ${UNIT_DIR}/${names.unit} && slot=${a}`,
    `[ -e $slot/${UPDATE_SETTINGS_FILE} ] || exit 0`,
    `export PATH=$slot:${ROOT_PATH}`,
    `exec $slot/piko upgrade --name=${getInstanceName(names)} --automatic`,
  ].join('; ')
  return `${INSTALL_MARKER}
[Unit]
Description=Update of ${names.description}
After=network-online.target

[Service]
Type=oneshot
# Takes the installer's lock, and runs the agent's committed program, never one that is on trial.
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

function formatTimer({ description }: ServiceNames, settings: UpdateSettings): string {
  return `${INSTALL_MARKER}
[Unit]
Description=Update checks of ${description}

[Timer]
OnBootSec=1min
OnUnitInactiveSec=${settings.interval_s}s
RandomizedDelaySec=${Math.min(Math.ceil(settings.interval_s / 6), RANDOM_DELAY_S_MAX)}s
AccuracySec=1s

[Install]
WantedBy=timers.target
`
}

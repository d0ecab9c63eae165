import { join } from 'node:path'
import { UPDATE_STATUS_VARIABLE } from '#core/protocol/updates.ts'
import type { Slot } from './installation.ts'
import { commandStep, fileStep, type Machine, type Step } from './machine.ts'
import { planEndProbation } from './probation-plan.ts'
import { getInstanceName, type ServiceNames } from './service-names.ts'
import { INSTALL_MARKER, UNIT_DIR } from './unit-file.ts'
import { UPDATE_SETTINGS_FILE, type UpdateSettings } from './update-settings.ts'
import { getUpdatePaths } from './update-state.ts'
import { formatUpdaterUnit } from './updater-unit.ts'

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

export function getUpdateUnits(names: ServiceNames): Readonly<Record<'timer' | 'service', string>> {
  const name = `piko-update@${getInstanceName(names)}`
  return { timer: `${name}.timer`, service: `${name}.service` }
}

/** Plans an agent's update timer or, without settings, the removal of all that updates use. */
export function planUpdateTimer(
  names: ServiceNames,
  settings: UpdateSettings | undefined,
  machine: Machine,
): Step[] {
  if (names.program !== 'agent') return []
  const { timer, service } = getUpdateUnits(names)
  const hasTimer = machine.stat(join(UNIT_DIR, timer)) !== undefined
  const { directory, fallback } = getUpdatePaths(names)
  if (settings === undefined) {
    const removeState = machine.stat(directory)
      ? [commandStep('rm', '-rf', directory, fallback)]
      : []
    if (!hasTimer) return removeState
    return [
      ...planEndProbation(names, machine),
      commandStep('systemctl', 'disable', '--now', timer),
      commandStep('systemctl', 'stop', service),
      // Unlike a name, a pattern is not an error if the unit is not loaded.
      commandStep('systemctl', 'reset-failed', service.replace('@', '[@]')),
      commandStep('rm', '-f', join(UNIT_DIR, timer), join(UNIT_DIR, service)),
      commandStep('systemctl', 'daemon-reload'),
      ...removeState,
    ]
  }
  const updater = { purpose: 'Update', program: 'piko', flag: '--automatic' }
  return [
    commandStep('install', '-d', '-m', '755', directory),
    fileStep(join(UNIT_DIR, service), formatUpdaterUnit(names, updater, machine)),
    fileStep(join(UNIT_DIR, timer), formatTimer(names, settings)),
    // The timer is enabled only once, because the machine's owner may stop or disable it.
    hasTimer
      ? commandStep('systemctl', 'daemon-reload')
      : commandStep('systemctl', 'enable', '--now', timer),
  ]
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

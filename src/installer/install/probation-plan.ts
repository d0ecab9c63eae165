import { dirname, join } from 'node:path'
import { PROBATION_MS } from '#core/protocol/updates.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { getSlots } from './installation.ts'
import { commandStep, fileStep, type Machine, type Step } from './machine.ts'
import { getPreviousPaths, PREVIOUS_DIR, readProbation } from './previous-program.ts'
import { getInstanceName, type ServiceNames } from './service-names.ts'
import { INSTALL_MARKER, ROOT_PATH, TRIAL_UNIT_DIR } from './unit-file.ts'
import { formatUpdaterUnit } from './updater-unit.ts'

/**
 * How systemd watches an agent after an update. Nothing runs in between, and nothing depends on the
 * new program, which may not even start.
 *
 *     the agent exits ─▶ a script counts the crash ─┬─▶ the previous program:
 *     a timer, when the probation ends ─────────────┘   piko upgrade --probation
 *
 * NRestarts cannot replace the script, because it also counts exits for an invalid configuration.
 * The files are in /run. After a reboot, the first update check writes them again.
 */
export const CRASHES_MAX = 3
/** If the previous program did not start either, it is tried again after this many crashes. */
const RETRY_CRASHES = 20
const RUNTIME_UNIT_DIR = '/run/systemd/system'

export function getProbationPaths(
  names: ServiceNames,
): Readonly<Record<'service' | 'timer' | 'dropIn' | 'script' | 'crashes', string>> {
  const unitPath = join(RUNTIME_UNIT_DIR, getUnitName(names))
  return {
    service: `${unitPath}.service`,
    timer: `${unitPath}.timer`,
    dropIn: join(RUNTIME_UNIT_DIR, `${names.unit}.d`, 'probation.conf'),
    script: `/run/${names.unit}.count-crash`,
    /** Has one byte for each crash. */
    crashes: `/run/${names.unit}.crashes`,
  }
}

/** Plans watching the committed program if it is on probation, and otherwise ending the watch. */
export function planProbation(names: ServiceNames, nowMs: number, machine: Machine): Step[] {
  const slot = getSlots(names, machine).previous
  const probation = readProbation(slot, nowMs, machine)
  if (probation === undefined) {
    const path = getPreviousPaths(slot).probation
    // Without the file, no change of the clock can start the probation again.
    const removeFile = machine.stat(path) ? [commandStep('rm', path)] : []
    return [...removeFile, ...planEndProbation(names, machine)]
  }
  const paths = getProbationPaths(names)
  const updater = formatUpdaterUnit(
    names,
    { purpose: 'Probation', program: join(PREVIOUS_DIR, 'piko'), flag: '--probation' },
    machine,
  )
  const remainingS = Math.ceil((probation.started_at_ms + PROBATION_MS - nowMs) / 1_000)
  return [
    commandStep('mkdir', '-p', dirname(paths.dropIn)),
    fileStep(paths.script, formatScript(names)),
    // "+" runs the script as root, so that the count is out of the agent's reach.
    fileStep(
      paths.dropIn,
      `${INSTALL_MARKER}\n[Service]\nExecStopPost=-+/bin/sh ${paths.script}\n`,
    ),
    fileStep(paths.service, updater),
    fileStep(paths.timer, `${INSTALL_MARKER}\n[Timer]\nOnActiveSec=${remainingS}s\n`),
    commandStep('systemctl', 'daemon-reload'),
    commandStep('systemctl', 'restart', `${getUnitName(names)}.timer`),
  ]
}

export function planEndProbation(names: ServiceNames, machine: Machine): Step[] {
  const paths = Object.values(getProbationPaths(names))
  if (paths.every((path) => machine.stat(path) === undefined)) return []
  // Unlike a name, a pattern is not an error if the unit is not loaded.
  const pattern = getUnitName(names).replace('@', '[@]')
  return [
    commandStep('systemctl', 'stop', `${pattern}.timer`),
    commandStep('systemctl', 'reset-failed', `${pattern}.service`),
    commandStep('rm', '-f', ...paths),
    commandStep('systemctl', 'daemon-reload'),
  ]
}

function getUnitName(names: ServiceNames): string {
  return `piko-probation@${getInstanceName(names)}`
}

function formatScript(names: ServiceNames): string {
  const { unit } = names
  const { crashes } = getProbationPaths(names)
  return `export PATH=${ROOT_PATH}
# These are no crashes: an invalid configuration, another program's trial, and a requested stop.
[ "$EXIT_STATUS" != ${ExitCode.usage} ] && [ ! -e ${TRIAL_UNIT_DIR}/${unit} ] || exit 0
! systemctl list-jobs --no-legend ${unit} | grep -qE ' (stop|restart) ' || exit 0
echo >> ${crashes}
[ $(($(wc -c < ${crashes}) % ${RETRY_CRASHES})) = ${CRASHES_MAX} ] || exit 0
systemctl start --no-block ${getUnitName(names)}.service
`
}

import { join } from 'node:path'
import { UsageError } from '#io/command/usage.ts'
import { getSlots, readInstallation } from './installation.ts'
import { commandStep, type Machine, type Step } from './machine.ts'
import { listUnusedRuntime } from './program-plan.ts'
import type { ServiceNames } from './service-names.ts'
import { SOCKET_TEMPLATE_NAME } from './socket-units.ts'
import { PROGRAM_PATH, TRIAL_UNIT_DIR, UNIT_DIR } from './unit-file.ts'
import { planUpdateTimer } from './update-plan.ts'

export interface UninstallPlan {
  readonly steps: readonly Step[]
  /** What to print afterwards. */
  readonly summary: string
}

/** Plans the removal of a service. Keeps the state directory and the user that owns it. */
export function planUninstall(names: ServiceNames, machine: Machine): UninstallPlan {
  const { unit, privateDir, program } = names
  if (readInstallation(names, machine)?.isHandWritten !== false) {
    throw new UsageError(`${unit} was not installed by piko install on this machine`)
  }
  const slots = Object.values(getSlots(names, machine))
  const removeSockets = [
    commandStep('systemctl', 'stop', SOCKET_TEMPLATE_NAME.replace('@', '@*')),
    commandStep('rm', '-f', join(UNIT_DIR, SOCKET_TEMPLATE_NAME)),
  ]
  const runtime = listUnusedRuntime(unit, machine)
  const steps = [
    ...planUpdateTimer(names, undefined, machine),
    commandStep('systemctl', 'disable', '--now', unit),
    ...(program === 'server' ? removeSockets : []),
    commandStep('rm', '-rf', join(UNIT_DIR, unit), privateDir),
    commandStep('rm', '-f', join(TRIAL_UNIT_DIR, unit)),
    ...slots.map((slot) => commandStep('rm', '-rf', slot.programDir, slot.privateDir)),
    commandStep('systemctl', 'daemon-reload'),
    ...runtime.map((path) => commandStep('rm', '-f', path)),
  ]
  const summary = `Removed ${unit}. Its state, settings and user were kept.\n`
  return { steps, summary: summary + describeRuntime(runtime, machine) }
}

function describeRuntime(removedPaths: readonly string[], machine: Machine): string {
  const removedNode = "Removed Piko's copy of Node.js, which no other service uses"
  if (removedPaths.includes(PROGRAM_PATH))
    return `${removedNode}, and ${PROGRAM_PATH}, which needed it.\n`
  const kept = machine.stat(PROGRAM_PATH) === undefined ? '' : `${PROGRAM_PATH} was kept.\n`
  return removedPaths.length > 0 ? `${removedNode}.\n${kept}` : kept
}

import { join } from 'node:path'
import { UsageError } from '#io/command/usage.ts'
import { getSlots, readInstallation } from './installation.ts'
import { commandStep, type Machine, type Step } from './machine.ts'
import type { ServiceNames } from './service-names.ts'
import { SOCKET_TEMPLATE_NAME } from './socket-units.ts'
import { TRIAL_UNIT_DIR, UNIT_DIR } from './unit-file.ts'
import { planUpdateTimer } from './update-plan.ts'

/**
 * Plans the removal of a service. Keeps the state directory and the user that owns it. Also keeps
 * /usr/local/bin/piko, which other services may use.
 */
export function planUninstall(names: ServiceNames, machine: Machine): readonly Step[] {
  const { unit, privateDir, program } = names
  if (readInstallation(names, machine)?.isHandWritten !== false) {
    throw new UsageError(`${unit} was not installed by piko install on this machine`)
  }
  const slots = Object.values(getSlots(names, machine))
  const removeSockets = [
    commandStep('systemctl', 'stop', SOCKET_TEMPLATE_NAME.replace('@', '@*')),
    commandStep('rm', '-f', join(UNIT_DIR, SOCKET_TEMPLATE_NAME)),
  ]
  return [
    ...planUpdateTimer(names, undefined, machine),
    commandStep('systemctl', 'disable', '--now', unit),
    ...(program === 'server' ? removeSockets : []),
    commandStep('rm', '-rf', join(UNIT_DIR, unit), privateDir),
    commandStep('rm', '-f', join(TRIAL_UNIT_DIR, unit)),
    ...slots.map((slot) => commandStep('rm', '-rf', slot.programDir, slot.privateDir)),
    commandStep('systemctl', 'daemon-reload'),
  ]
}

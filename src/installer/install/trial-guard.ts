import { existsSync, rmSync } from 'node:fs'
import { getSlots, isInstalledAgent } from './installation.ts'
import { commandStep, fileStep, LOCAL_MACHINE as machine } from './machine.ts'
import { LOCK_PATH } from './installer-lock.ts'
import type { ServiceNames } from './service-names.ts'
import { applySteps, waitForTunnels, YIELD_TO_STOP_FLAG } from './systemd.ts'
import { ROOT_PATH, TRIAL_UNIT_DIR, UNIT_DIR } from './unit-file.ts'

/**
 * Makes sure that an agent returns to its committed unit if this process dies during a trial. A
 * transient service waits for the installer's lock, which the kernel releases however the installer
 * exits, and then runs a recovery script unless the installer has removed it. The script needs
 * neither Piko nor disk space. A reboot needs no guard, because it ends the trial.
 *
 * A stopped agent stays stopped, unless the trial itself stops it (`stopsAgent`).
 */
export function startTrialGuard(
  names: ServiceNames,
  { stopsAgent }: { readonly stopsAgent: boolean },
): void {
  if (!isInstalledAgent(names, machine)) return
  const { unit } = names
  const { programDir, privateDir } = getSlots(names, machine).next
  const path = getScriptPath(unit)
  const restart = `timeout 300 systemctl restart ${unit}`
  // Some versions of try-restart skip a unit that hangs while it starts.
  const isDown = `systemctl is-active ${unit} | grep -qxE 'inactive|failed'`
  const script = `rm -f ${TRIAL_UNIT_DIR}/${unit}
grep -qF ${programDir}/ ${UNIT_DIR}/${unit}
[ $? != 1 ] || rm -rf ${programDir} ${privateDir}
systemctl daemon-reload
${stopsAgent ? restart : `${isDown} || ${restart} ${YIELD_TO_STOP_FLAG}`}
rm ${path}
`
  const flags = [
    '--quiet',
    '--collect',
    `--setenv=PATH=${ROOT_PATH}`,
    `--description=Guard for the upgrade of ${unit}`,
  ]
  const command = ['flock', LOCK_PATH, 'sh', '-c', `[ ! -e ${path} ] || sh ${path}`]
  applySteps([commandStep('systemd-run', ...flags, ...command), fileStep(path, script)])
}

export function cancelTrialGuard(unit: string): void {
  rmSync(getScriptPath(unit), { force: true })
}

/** Ends an abandoned trial, in case this process got the lock before that trial's guard did. */
export async function recoverTrial(unit: string): Promise<void> {
  if (!existsSync(getScriptPath(unit))) return
  applySteps([commandStep('sh', getScriptPath(unit))])
  await waitForTunnels(unit)
}

function getScriptPath(unit: string): string {
  return `/run/${unit}.recover`
}

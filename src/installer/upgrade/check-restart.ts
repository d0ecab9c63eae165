import { LOCAL_MACHINE as machine } from '../install/machine.ts'
import { getUnitState } from '../install/systemd.ts'
import { hasPendingConfig } from '#io/systemd/service-status.ts'
import { UpgradeError } from './upgrade-error.ts'
import { loadUpgradeTarget, type UpgradeTarget } from './upgrade-target.ts'

/**
 * Throws if a running agent's files differ from the configuration that it uses. A restart could
 * take it offline, and a rollback would not help, because both versions read the same files.
 */
export function checkRestart({ names, unitText }: UpgradeTarget): void {
  const { StatusText = '', MainPID = '' } = getUnitState(names.unit)
  const isPending =
    hasPendingConfig(StatusText) ||
    hasStaleMount(unitText, `/proc/${MainPID}/root`) ||
    loadUpgradeTarget(names).hasInvalidFiles
  if (!isPending) return
  throw new UpgradeError(
    'config',
    `the configuration is invalid or awaits a restart; check it, and restart ${names.unit}`,
  )
}

/** Whether a path that is mounted into the sandbox was replaced, which the agent cannot see. */
export function hasStaleMount(unitText: string, sandboxRoot: string): boolean {
  return (unitText.match(/(?<=^BindReadOnlyPaths="-).*(?="$)/gm) ?? [])
    .map((path) => path.replaceAll('%%', '%'))
    .some((path) => {
      const mounted = machine.stat(sandboxRoot + path)
      return mounted !== undefined && mounted.ino !== machine.stat(path)?.ino
    })
}

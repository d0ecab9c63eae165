import { join } from 'node:path'
import { getSlots } from '../install/installation.ts'
import { LISTENER_ARGUMENTS_FILE, LISTENER_CONFIG_FILE } from '../install/listener-files.ts'
import { commandStep, fileStep, type Machine, type Step } from '../install/machine.ts'
import type { ServiceNames } from '../install/service-names.ts'
import type { InstallPlan } from '../install/service-plan.ts'
import { TRIAL_TIMEOUT, TRIAL_UNIT_DIR, UNIT_DIR } from '../install/unit-file.ts'
import { planUpdateFiles } from '../install/update-plan.ts'
import type { Release } from './select-release.ts'
import type { UpgradeTarget } from './upgrade-target.ts'

/** The private files that contain paths in their own slot. */
const GENERATED_FILES = ['environment', LISTENER_ARGUMENTS_FILE, LISTENER_CONFIG_FILE]

export type UpgradePlan = Omit<InstallPlan, 'notes' | 'isConfigFileMounted'> & {
  readonly unitText: string
}

/** Plans the same installation in the other slot, with the verified download at `path`. */
export function planUpgrade(
  target: UpgradeTarget,
  { file, settings, path }: Release & { readonly path: string },
  machine: Machine,
): UpgradePlan {
  const { names, previous, next, isBundle } = target
  const unitText = swapSlot(target.unitText, target)
  const program = join(next.programDir, 'piko')
  const trialPath = join(TRIAL_UNIT_DIR, names.unit)
  const reload = commandStep('systemctl', 'daemon-reload')
  const endTrial = [commandStep('rm', '-f', trialPath), reload]
  const clearSlot = commandStep('rm', '-rf', next.programDir, next.privateDir)
  return {
    unitText,
    prepare: [
      clearSlot,
      commandStep('mkdir', next.programDir),
      file.name.endsWith('.tar.gz')
        ? commandStep('sh', '-c', 'tar -xzOf "$0" piko > "$1"', path, program)
        : commandStep('cp', path, program),
      commandStep('chmod', '755', program),
      ...(isBundle
        ? [commandStep('ln', '-P', join(previous.programDir, 'node'), next.programDir)]
        : []),
      ...planUpdateFiles(next, settings),
      ...planPrivateCopy(target, machine),
    ],
    trial: [
      commandStep('mkdir', '-p', TRIAL_UNIT_DIR),
      fileStep(trialPath, unitText + TRIAL_TIMEOUT),
      reload,
    ],
    commit: [
      commandStep('sync', '-f', next.programDir, UNIT_DIR),
      fileStep(join(UNIT_DIR, names.unit), unitText),
      ...endTrial,
    ],
    rollback: [...endTrial, clearSlot],
    discard: undefined,
  }
}

function swapSlot(text: string, { previous, next }: UpgradeTarget): string {
  return text
    .replaceAll(previous.programDir, next.programDir)
    .replaceAll(`${previous.privateDir}/`, `${next.privateDir}/`)
}

function planPrivateCopy(target: UpgradeTarget, machine: Machine): Step[] {
  const { previous, next } = target
  if (machine.stat(previous.privateDir) === undefined) return []
  const rewrites = GENERATED_FILES.flatMap((name) => {
    const original = machine.read(join(previous.privateDir, name))
    if (original === undefined) return []
    const content = swapSlot(String(original), target)
    return { file: join(next.privateDir, name), content, mode: 0o640, isSecret: true }
  })
  return [commandStep('cp', '-a', previous.privateDir, next.privateDir), ...rewrites]
}

/** Plans removing the unused slot, after an upgrade that finished, failed or was killed. */
export function planSlotCleanup(names: ServiceNames, machine: Machine): Step[] {
  const { previous: active, next: unused } = getSlots(names, machine)
  if (machine.stat(unused.programDir) === undefined) return []
  const hasStaleLink =
    machine.stat(active.privateDir) !== undefined &&
    machine.realPath(names.privateDir) !== machine.realPath(active.privateDir)
  return [
    ...(hasStaleLink ? [commandStep('ln', '-sfn', active.privateDir, names.privateDir)] : []),
    commandStep('rm', '-rf', unused.privateDir, unused.programDir),
  ]
}

import { join } from 'node:path'
import { getSlots } from '../install/installation.ts'
import { LISTENER_ARGUMENTS_FILE, LISTENER_CONFIG_FILE } from '../install/listener-files.ts'
import { commandStep, fileStep, type Machine, type Step } from '../install/machine.ts'
import type { ServiceNames } from '../install/service-names.ts'
import type { InstallPlan } from '../install/service-plan.ts'
import { TRIAL_TIMEOUT, TRIAL_UNIT_DIR, UNIT_DIR } from '../install/unit-file.ts'
import { planUpdateFiles } from '../install/update-plan.ts'
import type { UpdateSettings } from '../install/update-settings.ts'
import type { UpgradeTarget } from './upgrade-target.ts'

/** The private files that contain paths in their own slot. */
const GENERATED_FILES = ['environment', LISTENER_ARGUMENTS_FILE, LISTENER_CONFIG_FILE]

export type UpgradePlan = Omit<InstallPlan, 'notes' | 'isConfigFileMounted'> & {
  readonly unitText: string
}

interface Replacement {
  /** A verified download and the name that it was served under, or an installed program. */
  readonly source: Readonly<Record<'path' | 'name', string>> | { readonly directory: string }
  readonly settings: UpdateSettings | undefined
}

/** Plans the same installation in the other slot, with another program. */
export function planUpgrade(
  target: UpgradeTarget,
  { source, settings }: Replacement,
  machine: Machine,
): UpgradePlan {
  const { names, next } = target
  const unitText = swapSlot(target.unitText, target)
  const trialPath = join(TRIAL_UNIT_DIR, names.unit)
  const reload = commandStep('systemctl', 'daemon-reload')
  const endTrial = [commandStep('rm', '-f', trialPath), reload]
  const clearSlot = commandStep('rm', '-rf', next.programDir, next.privateDir)
  return {
    unitText,
    prepare: [
      clearSlot,
      commandStep('mkdir', next.programDir),
      ...planProgram(source, target),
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

function planProgram(
  source: Replacement['source'],
  { active, next, isBundle }: UpgradeTarget,
): Step[] {
  const link = (directory: string, name: string): Step =>
    commandStep('ln', join(directory, name), next.programDir)
  if ('directory' in source)
    return ['piko', ...(isBundle ? ['node'] : [])].map((name) => link(source.directory, name))
  const program = join(next.programDir, 'piko')
  return [
    source.name.endsWith('.tar.gz')
      ? commandStep('sh', '-c', 'tar -xzOf "$0" piko > "$1"', source.path, program)
      : commandStep('cp', source.path, program),
    commandStep('chmod', '755', program),
    ...(isBundle ? [link(active.programDir, 'node')] : []),
  ]
}

function swapSlot(text: string, { active, next }: UpgradeTarget): string {
  return text
    .replaceAll(active.programDir, next.programDir)
    .replaceAll(`${active.privateDir}/`, `${next.privateDir}/`)
}

function planPrivateCopy(target: UpgradeTarget, machine: Machine): Step[] {
  const { active, next } = target
  if (machine.stat(active.privateDir) === undefined) return []
  const rewrites = GENERATED_FILES.flatMap((name) => {
    const original = machine.read(join(active.privateDir, name))
    if (original === undefined) return []
    const content = swapSlot(String(original), target)
    return { file: join(next.privateDir, name), content, mode: 0o640, isSecret: true }
  })
  return [commandStep('cp', '-a', active.privateDir, next.privateDir), ...rewrites]
}

/** Plans removing the unused slot, after an upgrade that finished, failed or was killed. */
export function planSlotCleanup(names: ServiceNames, machine: Machine): Step[] {
  const { active, next: unused } = getSlots(names, machine)
  if (machine.stat(unused.programDir) === undefined) return []
  const hasStaleLink =
    machine.stat(active.privateDir) !== undefined &&
    machine.realPath(names.privateDir) !== machine.realPath(active.privateDir)
  return [
    ...(hasStaleLink ? [commandStep('ln', '-sfn', active.privateDir, names.privateDir)] : []),
    commandStep('rm', '-rf', unused.privateDir, unused.programDir),
  ]
}

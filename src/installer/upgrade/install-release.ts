import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { UpdateOffer } from '#core/protocol/updates.ts'
import type { CommandContext } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { isNewerVersion } from '#io/release/version-order.ts'
import { readVersion } from '../install/describe-upgrade.ts'
import { commandStep, LOCAL_MACHINE as machine } from '../install/machine.ts'
import { getPreviousPaths, hashProgram, planKeepProgram } from '../install/previous-program.ts'
import { getProbationPaths, planWatchCrashes } from '../install/probation-plan.ts'
import { runTrial, type TrialResult } from '../install/run-trial.ts'
import { getInstanceName } from '../install/service-names.ts'
import { applySteps, RECONNECT_TIMEOUT_MS } from '../install/systemd.ts'
import { ROOT_PATH } from '../install/unit-file.ts'
import { isRefusedBuild } from '../install/update-settings.ts'
import type { Endpoints } from '#io/systemd/service-status.ts'
import { checkSpace } from './check-space.ts'
import type { DownloadedRelease } from './download-release.ts'
import { checkNotTakenBack, type Release, selectRelease } from './select-release.ts'
import { UpgradeError } from './upgrade-error.ts'
import { replaceNode } from './upgrade-node.ts'
import { planUpgrade, type UpgradePlan } from './upgrade-plan.ts'
import type { UpgradeTarget } from './upgrade-target.ts'

const SELF_CHECK_TIMEOUT_MS = 150_000
const SELF_CHECK_TRIES = 3
/** The updaters of this version and earlier ones would not refuse the build that they replaced. */
const LAST_VERSION_WITHOUT_ROLLBACK = '0.6.0'

/**
 * Puts a release in the unused slot, and tests it. Does not affect the running agent. With a
 * `nodeError`, the slot has the previous Node.js.
 */
export async function stageRelease(
  target: UpgradeTarget,
  { file, version, settings }: Release,
  { path, node }: DownloadedRelease,
): Promise<{ readonly plan: UpgradePlan; readonly nodeError: UpgradeError | undefined }> {
  const { next } = target
  const plan = planUpgrade(target, { source: { path, name: file.name }, settings }, machine)
  checkSpace(target)
  applySteps(plan.prepare)
  const program = join(next.programDir, 'piko')
  // Older signatures have the hash of an archive, but not of the program in it.
  checkNotTakenBack(settings, { version, sha256: hashProgram(program) })
  const reportedVersion = readVersion({ command: [program], unitText: plan.unitText })?.split(
    ' ',
  )[0]
  if (reportedVersion === undefined)
    throw new UpgradeError('self-check', `${file.name} does not run on this machine`)
  if (reportedVersion !== version)
    throw new UpgradeError('self-check', `${file.name} reports the version ${reportedVersion}`)
  const nodeError = node === undefined ? undefined : replaceNode(target, node)
  await checkUpdater(target)
  return { plan, nodeError }
}

/**
 * Rejects a program that could not fetch and verify the next update. Later releases must keep this
 * contract: the command exits with 0, and prints the name of the unit.
 */
async function checkUpdater(target: UpgradeTarget): Promise<void> {
  const { names, next, settings, client } = target
  const flags = [
    `--name=${getInstanceName(names)}`,
    '--check',
    ...(settings ? ['--automatic'] : []),
  ]
  for (let count = 1; ; count++) {
    const { status, stdout, stderr, error } = spawnSync(
      join(next.programDir, 'piko'),
      ['upgrade', ...flags],
      {
        cwd: '/',
        env: { ...process.env, PATH: `${next.programDir}:${ROOT_PATH}` },
        encoding: 'utf8',
        timeout: SELF_CHECK_TIMEOUT_MS,
        killSignal: 'SIGKILL',
      },
    )
    if (status === 0 && stdout.includes(names.unit)) return
    // The new program is not to blame if this one fails too.
    await selectRelease(await client.fetchOffer(settings?.group), target)
    if (count < SELF_CHECK_TRIES) continue
    const cause = error ?? (stderr.trim() || undefined)
    throw new UpgradeError('self-check', 'the new version cannot check for updates', { cause })
  }
}

/** Keeps the installed program in the staged slot, if the device may later return to it. */
export function keepInstalledProgram(target: UpgradeTarget, offer: UpdateOffer): void {
  const { names, version, settings, active, next } = target
  if (offer.version === version) {
    // Only Node.js changes, so a rollback must still reach the version before this one.
    const { directory } = getPreviousPaths(active)
    if (machine.stat(directory)) applySteps([commandStep('cp', '-al', directory, next.programDir)])
    return
  }
  if (settings === undefined || !isNewerVersion(version, LAST_VERSION_WITHOUT_ROLLBACK)) return
  const build = { version, sha256: hashProgram(join(active.programDir, 'piko')) }
  if (isRefusedBuild(settings, build.sha256)) return
  const probation = { started_at_ms: Date.now(), attempt: offer.attempt }
  applySteps([
    ...planKeepProgram({ from: active, to: next }, { build, probation }, machine),
    ...planWatchCrashes(names, machine),
  ])
}

/** Restarts the agent from the staged slot. Rejects after a rollback. */
export async function activateRelease(
  target: UpgradeTarget,
  {
    plan,
    optionalEndpoints,
  }: { readonly plan: UpgradePlan; readonly optionalEndpoints: Endpoints },
  context: CommandContext,
): Promise<TrialResult> {
  const { names } = target
  const restart = { optionalEndpoints, ignoresRefusal: optionalEndpoints === 'all' }
  const result = await runTrial({ names, plan, restart }, context)
  if (result.isCommitted) {
    rmSync(getProbationPaths(names).crashes, { force: true })
    return result
  }
  checkSpace(target)
  throw explainRollback(result)
}

/** Blames the new version only if the previous one did better after the rollback. */
export function explainRollback(result: TrialResult): UpgradeError {
  const { outcome, restoredOutcome, error, log = '' } = result
  if (outcome === 'stopped' || restoredOutcome === 'stopped')
    return new UpgradeError('interrupted', 'someone stopped the service')
  if (error !== undefined) return new UpgradeError('install', 'a step failed', { cause: error })
  if (outcome === 'failed') {
    const cause = findUsageError(log)
    if (restoredOutcome === 'failed') {
      const message = 'neither the new nor the previous version starts'
      return new UpgradeError('inconclusive', message, { cause })
    }
    return cause === undefined
      ? new UpgradeError('crashed', 'the new version exited, hung or did not start')
      : new UpgradeError('incompatible', 'the new version rejects the settings', { cause })
  }
  if (restoredOutcome !== 'ready' && restoredOutcome !== 'waiting')
    return new UpgradeError('inconclusive', 'neither the new nor the previous version connects')
  const failure =
    outcome === 'refused'
      ? 'was refused by the server'
      : `did not connect within ${RECONNECT_TIMEOUT_MS / 1_000}s`
  return new UpgradeError('not-connected', `the new version ${failure}`)
}

/** Returns the program's first line from the last start in a unit's log that had a usage error. */
function findUsageError(log: string): string | undefined {
  return log
    .split(/^Starting .*/m)
    .findLast((start) => start.includes(`code=exited, status=${ExitCode.usage}/`))
    ?.split('\n')
    .find((line) => /^[^\s{]/.test(line) && !/piko-agent@\S+\.service|Piko agent/.test(line))
}

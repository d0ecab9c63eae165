import { rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { UpdateOffer } from '#core/protocol/updates.ts'
import { describeError } from '#std/errors.ts'
import { escapeControls } from '#std/terminal-text.ts'
import type { CommandContext } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { lockUpgrades, withoutInstallerLock } from '../install/installer-lock.ts'
import { commandStep, LOCAL_MACHINE as machine } from '../install/machine.ts'
import { getPreviousPaths } from '../install/previous-program.ts'
import { planProbation } from '../install/probation-plan.ts'
import { JOURNAL_TAG, withJournal } from '../install/run-detached.ts'
import { STATUS_TEXTS } from '../install/run-trial.ts'
import type { ServiceNames } from '../install/service-names.ts'
import { applySteps, getUnitState, isStopped, waitForTunnels } from '../install/systemd.ts'
import { recoverTrial } from '../install/trial-guard.ts'
import { UNIT_DIR } from '../install/unit-file.ts'
import {
  getUpdatePaths,
  readBucket,
  readUpdateState,
  saveUpdateState,
  type UpdateState,
} from '../install/update-state.ts'
import { UsageError } from '#io/command/usage.ts'
import { applyRollbacks } from './apply-rollbacks.ts'
import { checkRestart } from './check-restart.ts'
import { cleanUp } from './clean-up.ts'
import { downloadRelease } from './download-release.ts'
import { activateRelease, keepInstalledProgram, stageRelease } from './install-release.ts'
import { countTries, type Decision, decideUpgrade, selectRelease } from './select-release.ts'
import {
  classifyFailure,
  countUsedTries,
  describeFailure,
  TRIES_BY_REASON,
  TRIES_MAX,
} from './upgrade-error.ts'
import { planSlotCleanup } from './upgrade-plan.ts'
import { loadUpgradeTarget, type UpgradeTarget } from './upgrade-target.ts'

const DECISION_TEXTS = {
  upgrade: 'is available',
  current: 'is already installed',
  older: 'is not newer, and a downgrade is refused',
  unselected: 'is not rolled out to this device',
  failed: 'failed here, and is skipped until "piko rollout retry" or "piko upgrade"',
  stopped: 'is not installed while the service is stopped',
} as const satisfies Record<Decision | 'stopped', string>

type Mode = Readonly<Record<'isCheck' | 'isAutomatic', boolean>>

/** Another command replaced or removed the installation that an upgrade had read. */
class InstallationChanged extends Error {}

/** Runs `piko upgrade`. Unless it only checks, the caller holds the installer's lock. */
export async function runUpgrade(
  names: ServiceNames,
  mode: Mode,
  context: CommandContext,
): Promise<number> {
  if (!mode.isCheck) await lockUpgrades((text) => context.warn(text))
  for (;;) {
    const code = await tryUpgrade(names, mode, context)
    if (code !== undefined) return code
    context.print(`${names.unit} has changed, so the upgrade starts again.\n`)
  }
}

/** Returns the exit code, or undefined if the installation changed in the meantime. */
async function tryUpgrade(
  names: ServiceNames,
  { isCheck, isAutomatic }: Mode,
  context: CommandContext,
): Promise<number | undefined> {
  if (!isCheck) await recoverTrial(names.unit)
  const target = isCheck
    ? loadUpgradeTarget(names)
    : await recordCheck(names, () => loadUpgradeTarget(names))
  if (isAutomatic && target.settings === undefined)
    throw new UsageError(`${names.unit} has no automatic updates; install it with --update-key`)
  const output = isCheck || isAutomatic ? context : withJournal(context)
  for (const path of target.copiedPaths)
    output.warn(`note: using a stored copy of ${path}; "piko install agent" renews it\n`)
  const upgrade = new Upgrade(target, isAutomatic, output)
  try {
    return await (isCheck ? upgrade.check() : upgrade.run())
  } catch (error) {
    if (error instanceof InstallationChanged) return undefined
    output.warn(`piko: ${escapeControls(describeError(error))}\n`)
    return ExitCode.failure
  }
}

/** Runs a step that precedes any offer, and notes its failure in the status file. */
async function recordCheck<Result>(
  names: ServiceNames,
  step: () => Result | Promise<Result>,
): Promise<Result> {
  try {
    return await step()
  } catch (error) {
    if (error instanceof InstallationChanged) throw error
    const { failed_checks: count = 0 } = readUpdateState(names, '0.0.0', machine)
    const { message } = describeFailure(error)
    saveUpdateState(names, { check_error: message, failed_checks: count + 1 })
    throw error
  }
}

/**
 * One run of the updater. No downloaded code runs until its signature and hash are verified.
 *
 *     offer ─▶ signature ─▶ download ─▶ hash ─▶ self-check ─▶ trial ─▶ commit ─▶ probation
 *       └────▶ rollback statement ─▶ the previous program ──▶ trial ─▶ commit
 */
class Upgrade {
  private target: UpgradeTarget
  private readonly isAutomatic: boolean
  private readonly context: CommandContext
  /** The state before this run. */
  private readonly state: UpdateState
  private hasRestarted = false

  constructor(target: UpgradeTarget, isAutomatic: boolean, context: CommandContext) {
    this.target = target
    this.isAutomatic = isAutomatic
    this.context = context
    this.state = readUpdateState(target.names, target.version, machine)
  }

  async check(): Promise<number> {
    const { offer, decision, summary } = await this.fetchDecision()
    if (decision === 'upgrade') await selectRelease(offer, this.target)
    this.context.print(summary)
    return ExitCode.ok
  }

  async run(): Promise<number> {
    const { names, version } = this.target
    const { isAutomatic, context } = this
    const { offer, decision, summary } = await recordCheck(names, async () => {
      cleanUp(names, { version }, context)
      applySteps([commandStep('mkdir', '-p', getUpdatePaths(names).directory)])
      applySteps(planProbation(names, Date.now(), machine))
      return this.unlocked(async () => this.fetchDecision())
    })
    saveUpdateState(names, { check_error: undefined, failed_checks: undefined })
    const { target, outcome } = await applyRollbacks(this.target, { offer, isAutomatic }, context)
    if (outcome === 'returned') return ExitCode.ok
    this.target = target
    context.print(summary)
    if (decision !== 'upgrade') {
      if (decision === 'current') this.removeDownloads()
      if (decision === 'failed') this.reportInterruptions(offer)
      const isRefused = decision === 'older' || decision === 'stopped'
      const isFailure = outcome === 'failed' || (isRefused && !isAutomatic)
      return isFailure ? ExitCode.failure : ExitCode.ok
    }
    const installedVersion = await this.install(offer).catch((error: unknown) => {
      if (!(error instanceof InstallationChanged)) this.recordFailure(offer, error)
      throw error
    })
    applySteps(planProbation(names, Date.now(), machine))
    cleanUp(names, { version: installedVersion }, context)
    return ExitCode.ok
  }

  /** Waits for the network without the installer's lock, which a change of access needs. */
  private async unlocked<Result>(action: () => Promise<Result>): Promise<Result> {
    const { unit } = this.target.names
    // Every commit rewrites the unit. A reload changes only listeners, which are read later.
    const getCommitTime = (): number | undefined =>
      statSync(join(UNIT_DIR, unit), { throwIfNoEntry: false })?.mtimeMs
    const commitTime = getCommitTime()
    const [result] = await Promise.allSettled([withoutInstallerLock(action)])
    await recoverTrial(unit)
    if (getCommitTime() !== commitTime) throw new InstallationChanged()
    if (result.status === 'rejected') throw result.reason
    return result.value
  }

  private async fetchDecision() {
    const { names, version, client, settings } = this.target
    const offer = await client.fetchOffer(settings?.group)
    const bucket = this.isAutomatic ? readBucket(names, machine) : undefined
    let decision: Decision | 'stopped' = decideUpgrade(offer, {
      version,
      bucket,
      state: this.state,
    })
    if (decision === 'upgrade' && isStopped(names.unit)) decision = 'stopped'
    const verdict = DECISION_TEXTS[decision]
    const summary = `${names.unit} has ${version}. The server's ${offer.version} ${verdict}.\n`
    return { offer, decision, summary }
  }

  /** Returns the version that is installed afterwards. */
  private async install(offer: UpdateOffer): Promise<string> {
    const { target, context } = this
    const { version, attempt } = offer
    const release = await this.unlocked(async () => selectRelease(offer, target))
    if (target.settings === undefined)
      context.warn(`note: no key is pinned, so this upgrade trusts ${target.client.origin}\n`)
    if (!this.isAutomatic)
      context.print(
        `This continues if you are disconnected. Result: journalctl -t ${JOURNAL_TAG}\n`,
      )
    context.print(`Downloading ${release.file.name}.\n`)
    const download = await this.unlocked(async () => downloadRelease(target, release))
    const { plan, nodeError } = await stageRelease(target, release, download)
    const isNodeRetry = version === target.version
    // An unreachable registry must not hold back a fix. Later checks retry Node.js alone.
    if (nodeError && isNodeRetry) throw nodeError
    if (nodeError) context.warn(`note: ${describeFailure(nodeError).message}\n`)
    const { unit } = target.names
    const invocationId = getUnitState(unit)['InvocationID']
    const optionalEndpoints = await waitForTunnels(unit)
    // The operator may have paused the rollout during a long download.
    const latest = this.isAutomatic ? await this.fetchDecision() : undefined
    if (latest && (latest.decision !== 'upgrade' || latest.offer.version !== version)) {
      context.print(latest.summary)
      return target.version
    }
    const { InvocationID, SubState } = getUnitState(unit)
    const keepsRunning = InvocationID === invocationId && SubState === 'running'
    const hasTunnel = optionalEndpoints !== 'all'
    if (hasTunnel || keepsRunning) checkRestart(target)
    if (!hasTunnel && this.isAutomatic && keepsRunning && this.state.deferred !== version) {
      // A trial without tunnels cannot show that the new version connects.
      saveUpdateState(target.names, { deferred: version })
      context.print('The agent has no tunnel, so the update waits until the next check.\n')
      return target.version
    }
    keepInstalledProgram(target, offer)
    // The try is counted in advance, in case the new version takes the machine down.
    const count = countTries(offer, this.state) + TRIES_BY_REASON.interrupted
    saveUpdateState(target.names, {
      failure: isNodeRetry ? this.state.failure : undefined,
      deferred: undefined,
      tries: { version, attempt, count },
    })
    context.print(`Restarting ${target.names.unit}.\n`)
    this.hasRestarted = true
    const { outcome } = await activateRelease(target, { plan, optionalEndpoints }, context)
    this.removeDownloads()
    saveUpdateState(target.names, {
      failure: nodeError && { version, attempt, ...describeFailure(nodeError) },
      tries: undefined,
    })
    context.print(`Upgraded to ${version}. The agent ${STATUS_TEXTS[outcome]}.\n`)
    return version
  }

  private recordFailure(offer: UpdateOffer, error: unknown): void {
    const { version, attempt } = offer
    const reason = classifyFailure(error)
    const count = countTries(offer, this.state) + countUsedTries(reason, this.hasRestarted)
    try {
      if (count >= TRIES_MAX || reason === 'disk-full') this.removeDownloads()
      // The previous program must not take the space that a fix needs.
      if (reason === 'disk-full' && version !== this.target.version)
        rmSync(getPreviousPaths(this.target.active).directory, { recursive: true, force: true })
      applySteps(planSlotCleanup(this.target.names, machine))
    } finally {
      saveUpdateState(this.target.names, {
        failure: { version, attempt, ...describeFailure(error) },
        tries: { version, attempt, count },
      })
    }
  }

  /** Explains an offer that used its last try without a result. */
  private reportInterruptions({ version, attempt }: UpdateOffer): void {
    const message = 'the updater or the machine stopped repeatedly while the new version was tested'
    const { failure = { version, attempt, reason: 'interrupted', message } } = this.state
    saveUpdateState(this.target.names, { failure })
  }

  private removeDownloads(): void {
    rmSync(getUpdatePaths(this.target.names).downloads, { recursive: true, force: true })
  }
}

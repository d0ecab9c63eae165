import { describeError } from '#std/errors.ts'
import type { CommandContext } from '#io/command/command.ts'
import { getSlots } from './installation.ts'
import { LOCAL_MACHINE as machine } from './machine.ts'
import type { ServiceNames } from './service-names.ts'
import type { InstallPlan } from './service-plan.ts'
import {
  applySteps,
  isHung,
  isStopped,
  readUnitLog,
  type RestartOptions,
  type StartOutcome,
} from './systemd.ts'
import { cancelTrialGuard, startTrialGuard } from './trial-guard.ts'
import { hasStopStep, TrialUnit } from './trial-unit.ts'

/** How long an upgraded service must keep running before the previous installation is deleted. */
const UPGRADE_SETTLE_MS = 10_000

export const STATUS_TEXTS = {
  ready: 'is ready',
  failed: 'did not start. systemd retries every second; fix the cause and run this again',
  stopped: 'stays stopped',
  refused: 'is running, but the server refuses it. The agent keeps retrying',
  disconnected: 'is running, but cannot connect either. The agent keeps retrying',
  waiting:
    'is running, but has no tunnel yet, for the reason above. The agent keeps retrying. If it ' +
    'waits for approval, an operator runs "piko device approve"',
} as const satisfies Record<StartOutcome, string>

export interface Trial {
  readonly names: ServiceNames
  readonly plan: Pick<InstallPlan, 'trial' | 'commit' | 'rollback' | 'discard'>
  readonly restart: RestartOptions
  /**
   * Set if the service is known to be stopped: whether to start it, or to commit without a start.
   * Any other stop rolls the trial back, and the agent stays stopped.
   */
  readonly whileStopped?: 'start' | 'commit' | undefined
}

export interface TrialResult {
  readonly isCommitted: boolean
  readonly outcome: StartOutcome
  /** How the previous installation started, after a rollback. */
  readonly restoredOutcome?: StartOutcome
  /** The end of the unit's log, unless the new installation became ready. */
  readonly log?: string | undefined
  /** Set if one of the installer's own steps failed. */
  readonly error?: unknown
}

/** Starts the installation in the unused slot, and then commits it or rolls it back. */
export async function runTrial(trial: Trial, context: CommandContext): Promise<TrialResult> {
  const { names, plan, whileStopped } = trial
  const { next } = getSlots(names, machine)
  const service = new TrialUnit(names, { isExpectedUp: whileStopped !== 'start' })
  startTrialGuard(names, {
    stopsAgent: whileStopped === undefined && hasStopStep(plan.trial, names.unit),
  })
  const result = await startAndCommit(trial, service, context).catch(
    (error: unknown): TrialResult => {
      const isCommitted = getSlots(names, machine).active.programDir === next.programDir
      if (!isCommitted) applySteps(plan.discard ?? [])
      if (isCommitted || plan.rollback === undefined) throw error
      context.warn(`${describeError(error)}\n\n`)
      return { isCommitted, outcome: 'failed', error }
    },
  )
  const finalResult = result.isCommitted ? result : await undo(trial, { service, result }, context)
  cancelTrialGuard(names.unit)
  return finalResult
}

async function startAndCommit(
  { names: { unit, program }, plan, restart, whileStopped }: Trial,
  service: TrialUnit,
  context: CommandContext,
): Promise<TrialResult> {
  service.apply(plan.trial)
  if (whileStopped === 'commit' && isStopped(unit)) {
    applySteps(plan.commit)
    return { isCommitted: true, outcome: 'stopped' }
  }
  const startMs = Date.now()
  const settleMs = plan.rollback && UPGRADE_SETTLE_MS
  let outcome = await service.restart({ ...restart, settleMs })
  const isRunning = outcome === 'ready' || outcome === 'waiting'
  if (isRunning && program === 'agent' && (await isHung(unit))) outcome = 'failed'
  const log = outcome === 'ready' ? undefined : readUnitLog(unit, startMs)
  if (log !== undefined) context.warn(`${log}\n\n`)
  const canUndo = (plan.rollback ?? plan.discard) !== undefined
  const isCommitted = outcome === 'ready' || outcome === 'waiting' || !canUndo
  if (isCommitted) applySteps(plan.commit)
  return { isCommitted, outcome, log }
}

async function undo(
  { names: { unit }, plan, restart: { optionalEndpoints = 'all' }, whileStopped }: Trial,
  { service, result }: { readonly service: TrialUnit; readonly result: TrialResult },
  context: CommandContext,
): Promise<TrialResult> {
  service.apply(plan.rollback ?? plan.discard ?? [])
  if (plan.rollback === undefined) {
    const failure = result.outcome === 'refused' ? 'was refused' : 'did not start'
    context.warn(`piko: ${unit} ${failure}, for the reason above. It was not installed.\n`)
    return result
  }
  if ((result.outcome === 'stopped' || whileStopped === 'commit') && isStopped(unit)) {
    context.warn(`piko: ${unit} was stopped. The previous installation was restored.\n`)
    return result
  }
  const restoredOutcome = await service.restart({ optionalEndpoints })
  const verb = result.outcome === 'disconnected' ? 'connect' : 'start'
  context.warn(
    `piko: the new ${unit} did not ${verb}, for the reason above. The previous installation was ` +
      `restored, and ${STATUS_TEXTS[restoredOutcome]}. Log: journalctl -u ${unit}\n`,
  )
  return { ...result, restoredOutcome }
}

import { resolve } from 'node:path'
import type { CommandContext } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { describeError } from '#std/errors.ts'
import { formatVersion } from '#io/release/build-info.ts'
import { formatKeptVersion } from './kept-program.ts'
import type { ReloadPlan } from './reload-plan.ts'
import { JOURNAL_TAG } from './run-detached.ts'
import { runTrial, STATUS_TEXTS, type TrialResult } from './run-trial.ts'
import type { InstallPlan } from './service-plan.ts'
import type { Service } from './service.ts'
import {
  applySteps,
  canReload,
  readDisconnected,
  readUnitLog,
  reloadUnit,
  type RestartOptions,
} from './systemd.ts'
import { recoverTrial } from './trial-guard.ts'
import { describeUpdates } from './update-settings.ts'
import { saveUpdateState } from './update-state.ts'

const UPDATES_OFF = 'off; to turn them on, run the install command again with --update-key FILE'

/** Installs a service, and reports the result. Returns the exit code. */
export async function applyInstall(
  service: Service,
  plan: InstallPlan,
  context: CommandContext,
): Promise<number> {
  const { names, keptProgram } = service
  const { unit } = names
  await recoverTrial(unit)
  const { outcome, isCommitted } =
    plan.reload !== undefined && canReload(unit)
      ? await reloadListeners(service, plan.reload, context)
      : await restartService(service, plan, context)
  if (!isCommitted) {
    if (outcome === 'failed' && keptProgram?.isThisBuild === false) {
      context.warn(
        `piko: a change of listeners keeps ${formatKeptVersion(keptProgram)}, which may lack a ` +
          `setting of ${formatVersion()}. If so, first run "piko upgrade", or the previous ` +
          'install command with a newer Piko.\n',
      )
    }
    return ExitCode.failure
  }
  saveUpdateState(names)
  if (outcome === 'ready') {
    context.print(formatSuccess(service, plan))
    return ExitCode.ok
  }
  context.warn(`piko: ${unit} ${STATUS_TEXTS[outcome]}. Log: journalctl -u ${unit}\n`)
  return ExitCode.failure
}

async function restartService(
  service: Service,
  plan: InstallPlan,
  context: CommandContext,
): Promise<TrialResult> {
  const { names, listenerChanges } = service
  applySteps(plan.prepare)
  if ((listenerChanges?.disallowed.length ?? 0) > 0)
    context.print('This change needs a restart, which closes all open connections at once.\n')
  context.print(`Starting ${names.unit} as the user ${names.user}.
This continues if you are disconnected. Result: journalctl -t ${JOURNAL_TAG}\n`)
  return runTrial({ names, plan, restart: getRestartOptions(service) }, context)
}

/** Has the running agent apply its new listeners, and restores the previous ones if that fails. */
async function reloadListeners(
  service: Service,
  plan: ReloadPlan,
  context: CommandContext,
): Promise<TrialResult> {
  const { unit } = service.names
  const options = getRestartOptions(service)
  const startMs = Date.now()
  context.print(`Reloading ${unit}, without a restart.\n`)
  const writeAndReload = async () => {
    applySteps(plan.write)
    return reloadUnit(unit, options)
  }
  const outcome = await writeAndReload().catch((error: unknown) => {
    context.warn(`${describeError(error)}\n`)
    return 'failed' as const
  })
  if (outcome !== 'ready') context.warn(`${readUnitLog(unit, startMs)}\n\n`)
  const isCommitted = outcome === 'ready' || outcome === 'waiting'
  applySteps(isCommitted ? plan.commit : plan.rollback)
  if (isCommitted) return { outcome, isCommitted }
  const restored = await reloadUnit(unit, { ...options, endpointId: undefined, isRestoring: true })
  const status = restored === 'failed' ? 'does not respond. Restart it' : STATUS_TEXTS[restored]
  context.warn(
    `piko: ${unit} did not apply the new listeners, for the reason above. The previous ` +
      `installation was restored, and ${status}. Log: journalctl -u ${unit}\n`,
  )
  return { outcome, isCommitted }
}

/** An endpoint needs no tunnel after the installation if it has none now. */
function getRestartOptions({ names, listenerChanges }: Service): RestartOptions {
  const disconnected = names.program === 'agent' ? readDisconnected(names.unit) : 'all'
  if (listenerChanges === undefined) return { optionalEndpoints: disconnected }
  const { added, changed, kept } = listenerChanges
  const [endpointId] = [...added, ...changed]
  if (endpointId === undefined) {
    const isOffline =
      disconnected === 'all' || kept.every((id) => disconnected.includes(encodeURIComponent(id)))
    return { optionalEndpoints: isOffline ? 'all' : disconnected, ignoresRefusal: isOffline }
  }
  if (disconnected === 'all' || kept.length === 0)
    return { endpointId, optionalEndpoints: disconnected }
  return { endpointId, optionalEndpoints: [...disconnected, ...added.map(encodeURIComponent)] }
}

function formatSuccess(
  { names: { unit, program }, configFile, stateDir, updates }: Service,
  { isConfigFileMounted }: InstallPlan,
): string {
  const settings =
    configFile === undefined
      ? 'run the install command again to change them'
      : `edit ${configFile}, then: systemctl ${isConfigFileMounted ? 'restart' : 'reload'} ${unit}`
  const state = stateDir === '' ? '' : `  State:     ${resolve(stateDir)}\n`
  const updateText = updates ? describeUpdates(updates) : UPDATES_OFF
  const updateLine = program === 'agent' ? `  Updates:   ${updateText}\n` : ''
  return `It is ready, and will start at boot.
  Settings:  ${settings}
${state}${updateLine}  Log:       journalctl -u ${unit}
`
}

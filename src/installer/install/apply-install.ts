import { resolve } from 'node:path'
import type { CommandContext } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import type { Endpoints } from '#io/systemd/service-status.ts'
import { JOURNAL_TAG } from './run-detached.ts'
import { runTrial, STATUS_TEXTS } from './run-trial.ts'
import type { InstallPlan, Service } from './service-plan.ts'
import { applySteps, readDisconnected } from './systemd.ts'
import { recoverTrial } from './trial-guard.ts'
import { describeUpdates } from './update-settings.ts'
import { saveUpdateState } from './update-state.ts'

/** Installs a service, and reports the result. Returns the exit code. */
export async function applyInstall(
  service: Service,
  plan: InstallPlan,
  context: CommandContext,
): Promise<number> {
  const { names, listenerChange } = service
  const { unit, user } = names
  await recoverTrial(unit)
  applySteps(plan.prepare)
  context.print(`Starting ${unit} as the user ${user}.
This continues if you are disconnected. Result: journalctl -t ${JOURNAL_TAG}\n`)
  const optionalEndpoints = getOptionalEndpoints(service)
  const ignoresRefusal = listenerChange?.removed !== undefined && optionalEndpoints === 'all'
  const restart = { endpointId: listenerChange?.added, optionalEndpoints, ignoresRefusal }
  const { outcome, isCommitted } = await runTrial({ names, plan, restart }, context)
  if (!isCommitted) return ExitCode.failure
  saveUpdateState(names)
  if (outcome === 'ready') {
    context.print(formatSuccess(service, plan))
    return ExitCode.ok
  }
  context.warn(`piko: ${unit} ${STATUS_TEXTS[outcome]}. Log: journalctl -u ${unit}\n`)
  return ExitCode.failure
}

/** Returns the endpoints that need no tunnel after the installation, because they have none now. */
function getOptionalEndpoints({ names, listenerChange }: Service): Endpoints {
  const disconnected = names.program === 'agent' ? readDisconnected(names.unit) : 'all'
  if (disconnected === 'all' || listenerChange === undefined) return disconnected
  const { added, isReplacement, kept } = listenerChange
  if (added === undefined)
    return kept.every((id) => disconnected.includes(encodeURIComponent(id))) ? 'all' : disconnected
  return isReplacement === true ? disconnected : [...disconnected, encodeURIComponent(added)]
}

function formatSuccess(
  { names: { unit }, configFile, stateDir, updates }: Service,
  { isConfigFileMounted }: InstallPlan,
): string {
  const settings =
    configFile === undefined
      ? 'run the install command again to change them'
      : `edit ${configFile}, then: systemctl ${isConfigFileMounted ? 'restart' : 'reload'} ${unit}`
  const state = stateDir === '' ? '' : `  State:     ${resolve(stateDir)}\n`
  const updateLine = updates ? `  Updates:   ${describeUpdates(updates)}\n` : ''
  return `It is ready, and will start at boot.
  Settings:  ${settings}
${state}${updateLine}  Log:       journalctl -u ${unit}
`
}

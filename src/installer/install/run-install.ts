import { realpathSync } from 'node:fs'
import { isSea } from 'node:sea'
import { describeError } from '#std/errors.ts'
import type { CommandContext } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { UsageError } from '#io/command/usage.ts'
import { applyInstall } from './apply-install.ts'
import { checkPorts } from './check-ports.ts'
import { describeUpgrade } from './describe-upgrade.ts'
import { readInstallation } from './installation.ts'
import { keepProgram } from './kept-program.ts'
import { compareListeners } from './listener-changes.ts'
import { commandStep, LOCAL_MACHINE as machine } from './machine.ts'
import { hashProgram } from './previous-program.ts'
import type { ProgramFiles } from './program-plan.ts'
import { readUpdates } from './read-updates.ts'
import { getDetachedArguments, runDetached, withJournal } from './run-detached.ts'
import { type InstallPlan, planInstall } from './service-plan.ts'
import type { Service } from './service.ts'
import { formatSteps } from './systemd.ts'
import { isRefusedBuild } from './update-settings.ts'

const STOP_NOTE =
  '# A stopped agent is not restarted if it is disabled, or if its listeners change.\n'

/** Plans an installation, and prints the plan or applies it in a detached process. */
export async function runInstall(
  requestedService: Service,
  { argv, isDryRun }: { readonly argv: readonly string[]; readonly isDryRun: boolean },
  context: CommandContext,
): Promise<number> {
  const program = getProgramFiles()
  const service = keepProgram(
    {
      ...requestedService,
      ...readUpdates(requestedService, { argv, env: context.env }, machine),
      listenerChanges: compareListeners(requestedService, machine),
    },
    program,
    machine,
  )
  checkNotTakenBack(service, program)
  const plan = planInstall(service, program, machine)
  // The detached process plans again, once no other installation can change the machine.
  if (!isDryRun && getDetachedArguments(context) === undefined)
    return runDetached(['install', service.names.program], argv, context)
  for (const note of plan.notes) context.warn(`note: ${note}\n`)
  const summary = describeUpgrade(service, readInstallation(service.names, machine), machine)
  if (isDryRun) {
    context.print(summary.replaceAll(/^(?=.)/gm, '# ') + formatPlan(service, plan))
    return ExitCode.ok
  }
  await checkPorts(service)
  const journaledContext = withJournal(context)
  journaledContext.print(summary)
  return applyInstall(service, plan, journaledContext).catch((error: unknown) => {
    journaledContext.warn(`piko: ${describeError(error)}\n`)
    return ExitCode.failure
  })
}

function getProgramFiles(): ProgramFiles {
  if (isSea()) return { file: process.execPath, node: undefined }
  const file = realpathSync(process.argv[1] as string)
  if (file.endsWith('.ts'))
    throw new Error('cannot install from source files; build the program first with "make piko"')
  return { file, node: process.execPath }
}

function checkNotTakenBack({ updates, keptProgram }: Service, { file }: ProgramFiles): void {
  if (keptProgram !== undefined || !isRefusedBuild(updates, hashProgram(file))) return
  throw new UsageError(
    'this build was taken back; install another one, or turn updates off with --update-key none',
  )
}

function formatPlan({ names }: Service, plan: InstallPlan): string {
  const { prepare, trial, commit, rollback, reload } = plan
  if (reload !== undefined) {
    const steps = [
      ...reload.write,
      commandStep('systemctl', 'reload', names.unit),
      ...reload.commit,
    ]
    return `${formatSteps(steps)}# If the agent is not running, it is reinstalled instead.\n`
  }
  const restart = commandStep('systemctl', 'restart', names.unit)
  const steps = formatSteps([...prepare, ...trial, restart, ...commit])
  if (rollback === undefined) return steps
  const note = names.program === 'agent' ? STOP_NOTE : ''
  const rollbackSteps = formatSteps([...rollback, restart]).replaceAll(/^(?=.)/gm, '#   ')
  return `${steps}${note}# If the restart fails, these steps follow it instead:\n${rollbackSteps}`
}

import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { setTimeout as wait } from 'node:timers/promises'
import { writeAtomicallySync } from '../../files/atomic-write.ts'
import { shellQuote } from '../../std/shell-quote.ts'
import { parseSystemdVersion } from '../notify-command.ts'
import { formatSudoCommand } from '../own-command.ts'
import { isRefusedStatus, READY_STATUS } from '../service-status.ts'
import type { Step } from './machine.ts'
import { SYSTEM_PATH } from './unit-file.ts'

/**
 * How long to wait for a newly started agent to open a tunnel before reporting that it needs
 * attention.
 */
const CONNECT_TIMEOUT_MS = 20_000
/** How long a service must stay ready, so that a crash on its first requests is noticed. */
const SETTLE_MS = 2_000
/** How long a refusal must last. One node may refuse a token that it has not yet learned of. */
const REFUSED_MS = 3_000
const POLL_MS = 200
const LOG_TAIL_LINES = 20
/** The first version with the system call group that the units allow, `@system-service`. */
const SYSTEMD_VERSION_MIN = 239

/**
 * Throws unless a supported systemd is running and this process is root. Puts the system's
 * directories first in PATH, which may be that of the user who called sudo.
 */
export function checkSystemd(): void {
  // The same check as sd_booted(3).
  if (!existsSync('/run/systemd/system')) {
    throw new Error(
      'this machine does not run systemd. Configure its service manager to run piko with the ' +
        'same arguments, without "install"; docs/deploy/systemd.md has files for macOS and ' +
        'Windows',
    )
  }
  process.env['PATH'] = [SYSTEM_PATH, process.env['PATH']].filter(Boolean).join(':')
  checkSystemdVersion(runCommand(['systemctl', '--version']))
  if (process.getuid?.() === 0) return
  throw new Error(
    `managing services requires root; use sudo, with the same arguments: ${formatSudoCommand()}`,
  )
}

/** Throws if the output of `systemctl --version` names a version that cannot run the units. */
export function checkSystemdVersion(output: string): void {
  const version = parseSystemdVersion(output)
  if (version >= SYSTEMD_VERSION_MIN) return
  throw new Error(
    `this machine has systemd ${version}, and piko install needs ${SYSTEMD_VERSION_MIN} or ` +
      'newer. Upgrade the system, or write a unit that runs piko with the same arguments, ' +
      'without "install"',
  )
}

/** Formats the steps as shell commands, omitting secrets. */
export function formatSteps(steps: readonly Step[]): string {
  const formattedSteps = steps.map((step) => {
    if ('command' in step) return `${step.command.map(shellQuote).join(' ')}\n`
    const header = `# write ${step.file}, mode ${step.mode.toString(8)}`
    if (step.isSecret) return `${header}; its content is not shown\n`
    return `${header}:\n${String(step.content).replaceAll(/^(?=.)/gm, '    ')}`
  })
  return formattedSteps.join('')
}

/** Runs the steps in order. Throws at the first failure. */
export function applySteps(steps: readonly Step[]): void {
  process.umask(0o022)
  for (const step of steps) {
    if ('command' in step) runCommand(step.command)
    else writeAtomicallySync(step.file, step.content, { mode: step.mode })
  }
}

/** Returns the unit's properties from `systemctl show`. `InvocationID` changes on every start. */
function getUnitState(unit: string): Readonly<Record<string, string | undefined>> {
  const showCommand = [
    'systemctl',
    'show',
    '--property=Type,SubState,StatusText,InvocationID',
    unit,
  ]
  const pairs = [...runCommand(showCommand).matchAll(/^(\w+)=(.*)$/gm)]
  return Object.fromEntries(pairs.map(([, name = '', value]) => [name, value]))
}

/** `waiting` is an agent that runs but has no tunnel, and has not been refused. */
export type StartOutcome = 'ready' | 'waiting' | 'refused' | 'failed'

/**
 * Restarts a unit. Stopping and starting are limited only by systemd's own timeouts. An agent
 * counts as refused if all of its listeners are, or the one for `endpointId`.
 */
export async function restartUnit(
  unit: string,
  settleMs = SETTLE_MS,
  endpointId?: string,
): Promise<StartOutcome> {
  if (spawnSync('systemctl', ['restart', unit]).status !== 0) return 'failed'
  const invocationId = getUnitState(unit)['InvocationID']
  let outcome: StartOutcome = 'waiting'
  let refusedMs = 0
  let deadlineMs = performance.now() + CONNECT_TIMEOUT_MS
  for (; performance.now() < deadlineMs; await wait(POLL_MS)) {
    const { Type, SubState = '', StatusText = '', InvocationID } = getUnitState(unit)
    if (InvocationID !== invocationId || !/^(running|reload)/.test(SubState)) return 'failed'
    if (isRefusedStatus(StatusText, endpointId)) refusedMs += POLL_MS
    if (refusedMs >= REFUSED_MS) return 'refused'
    // A hand-written unit of another type reports no status.
    const isReady = StatusText === READY_STATUS || Type !== 'notify'
    if (outcome === 'ready' || !isReady) continue
    outcome = 'ready'
    deadlineMs = performance.now() + settleMs
  }
  return outcome
}

/**
 * Returns the unit's last journal lines since the given time, including systemd's messages about
 * it.
 */
export function readUnitLog(unit: string, sinceMs: number): string {
  spawnSync('journalctl', ['--sync'])
  const sinceFlag = `--since=@${(sinceMs / 1_000).toFixed(3)}`
  // With --since, some versions count --lines from the start unless the order is reversed.
  const tailFlags = ['--reverse', `--lines=${LOG_TAIL_LINES}`]
  const args = [`--unit=${unit}`, sinceFlag, ...tailFlags, '--output=cat', '--quiet']
  // An unreadable journal must not prevent a rollback.
  const { stdout, stderr, error } = spawnSync('journalctl', args, { encoding: 'utf8' })
  return error?.message ?? (stdout + stderr).trimEnd().split('\n').toReversed().join('\n')
}

function runCommand([file = '', ...args]: readonly string[]): string {
  const { status, stdout, stderr, error } = spawnSync(file, args, { encoding: 'utf8' })
  if (status === 0) return stdout
  const line = [file, ...args].map(shellQuote).join(' ')
  throw new Error(`${line} failed: ${error?.message ?? stderr.trim()}`)
}

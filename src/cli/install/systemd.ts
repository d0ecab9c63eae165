import { spawnSync } from 'node:child_process'
import { existsSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as wait } from 'node:timers/promises'
import { shellWord } from '../../std/shell-word.ts'
import { READY_STATUS } from '../notify-systemd.ts'
import type { Step } from './machine.ts'

/** An agent that has no tunnel by then waits for something that the operator has to do. */
const CONNECT_MS = 20_000
const POLL_MS = 200
const LOG_LINES = 20

/** Throws unless this process can make services. */
export function checkSystemd(): void {
  // The test of sd_booted(3).
  if (!existsSync('/run/systemd/system')) {
    throw new Error(
      'this machine does not run systemd. Let its service manager run piko with the same ' +
        'arguments, without "install"; docs/deploy/systemd.md has files for macOS and Windows',
    )
  }
  if (process.getuid?.() !== 0) throw new Error('only root can change services; use sudo')
}

/** Steps as a shell would run them, without secrets. */
export function stepsText(steps: readonly Step[]): string {
  const texts = steps.map((step) => {
    if ('command' in step) return `${step.command.map(shellWord).join(' ')}\n`
    const head = `# write ${step.file}, mode ${step.mode.toString(8)}`
    if (step.isSecret) return `${head}; its content is not shown\n`
    return `${head}:\n${String(step.content).replaceAll(/^(?=.)/gm, '    ')}`
  })
  return texts.join('')
}

/** Throws at the first step that fails. */
export function applySteps(steps: readonly Step[]): void {
  process.umask(0o022)
  for (const step of steps) {
    if ('command' in step) {
      outputOf(step.command)
      continue
    }
    const draft = `${step.file}.new`
    rmSync(draft, { force: true })
    writeFileSync(draft, step.content, { mode: step.mode, flag: 'wx', flush: true })
    renameSync(draft, step.file)
  }
}

/** What systemd says of a unit. `InvocationID` differs with each start. */
export function stateOf(unit: string): Readonly<Record<string, string | undefined>> {
  const show = ['systemctl', 'show', '--property=SubState,StatusText,InvocationID,Job', unit]
  const pairs = [...outputOf(show).matchAll(/^(\w+)=(.*)$/gm)]
  return Object.fromEntries(pairs.map(([, name = '', value]) => [name, value]))
}

/**
 * Waits for the start of a unit that follows the invocation `earlier`. systemd limits how long the
 * stop and the start may take.
 */
export async function outcomeOf(
  unit: string,
  earlier: string | undefined,
): Promise<'ready' | 'ended' | 'waiting'> {
  let deadlineMs = Number.POSITIVE_INFINITY
  let started: string | undefined
  for (; performance.now() < deadlineMs; await wait(POLL_MS)) {
    const { SubState: state = '', StatusText, InvocationID, Job } = stateOf(unit)
    if (Job === '' && /^(dead|failed|auto-restart)/.test(state)) return 'ended'
    if (InvocationID === earlier || InvocationID === '') continue
    started ??= InvocationID
    if (started !== InvocationID) return 'ended'
    if (state !== 'running') continue
    if (StatusText === READY_STATUS) return 'ready'
    deadlineMs = Math.min(deadlineMs, performance.now() + CONNECT_MS)
  }
  return 'waiting'
}

/** The last lines that a unit, and systemd about it, have logged since a time. */
export function logOf(unit: string, sinceMs: number): string {
  spawnSync('journalctl', ['--sync'])
  const since = `--since=@${(sinceMs / 1_000).toFixed(3)}`
  const lines = outputOf(['journalctl', `--unit=${unit}`, since, '--output=cat', '--quiet'])
  return lines.trimEnd().split('\n').slice(-LOG_LINES).join('\n')
}

function outputOf([file = '', ...args]: readonly string[]): string {
  const { status, stdout, stderr, error } = spawnSync(file, args, { encoding: 'utf8' })
  if (status === 0) return stdout
  const line = [file, ...args].map(shellWord).join(' ')
  throw new Error(`${line} failed: ${error?.message ?? stderr.trim()}`)
}

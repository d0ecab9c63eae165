import { closeSync, constants, fstatSync, openSync, readFileSync } from 'node:fs'
import { isatty } from 'node:tty'

/**
 * SIGHUP means either "reload" or "your terminal has closed", and `nohup` asks a program to survive
 * the latter. This module tells the three apart. It inspects the process when it loads, so main.ts
 * imports it first.
 */

const [STDIN, STDOUT, STDERR] = [0, 1, 2]
const IS_WINDOWS = process.platform === 'win32'

/**
 * A SIGHUP is a hangup if the terminal closes within this many polls before or after it. Some
 * terminal emulators send SIGHUP first, and close the terminal once the shell has exited.
 */
const HANGUP_WINDOW_POLLS = 4
const POLL_INTERVAL_MS = 500

/** The standard streams that were connected to a terminal at startup. */
const TERMINAL_FDS = [STDIN, STDOUT, STDERR].filter((fd) => isatty(fd))
const HAD_CONTROLLING_TERMINAL = hasControllingTerminal()

/** Whether the process should outlive its terminal. */
export const IS_UNDER_NOHUP = detectNohup()

/** Makes the process honour `nohup`, and exit normally after its terminal has closed. */
export function prepareForHangup(): void {
  if (IS_UNDER_NOHUP) process.on('SIGHUP', () => {})
  // At exit, Node restores the settings of each open terminal, and aborts if it fails.
  process.once('exit', () => {
    for (const fd of TERMINAL_FDS) if (!isatty(fd)) closeSync(fd)
  })
}

/** Resolves on a SIGHUP that comes from a closing terminal, as opposed to `kill -HUP`. */
export async function waitForHangup(): Promise<void> {
  // On Windows, only a closing console raises SIGHUP.
  if (IS_WINDOWS) return new Promise((resolve) => void process.on('SIGHUP', () => resolve()))
  return new Promise((resolve) => {
    if (TERMINAL_FDS.length === 0 && !HAD_CONTROLLING_TERMINAL) return
    let pollsSinceSighup = Infinity
    let pollsSinceClose = 0
    const onSighup = (): void => {
      pollsSinceSighup = 0
      if (isTerminalClosed()) resolve()
    }
    process.on('SIGHUP', onSighup)
    const timer = setInterval(() => {
      pollsSinceSighup += 1
      if (!isTerminalClosed()) return
      if (pollsSinceSighup <= HANGUP_WINDOW_POLLS) return resolve()
      if (++pollsSinceClose <= HANGUP_WINDOW_POLLS) return
      // The process was detached, as with `setsid` or `disown`, so any later SIGHUP is a reload.
      clearInterval(timer)
      process.off('SIGHUP', onSighup)
    }, POLL_INTERVAL_MS).unref()
  })
}

function isTerminalClosed(): boolean {
  if (TERMINAL_FDS.some((fd) => !isatty(fd))) return true
  return HAD_CONTROLLING_TERMINAL && !hasControllingTerminal()
}

function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', constants.O_RDONLY | constants.O_NONBLOCK))
    return true
  } catch (error) {
    // Running out of file descriptors must not turn a reload into a shutdown.
    return ['EMFILE', 'ENFILE'].includes((error as NodeJS.ErrnoException).code ?? '')
  }
}

/**
 * `nohup` starts a program with SIGHUP ignored, but Node resets that before any JavaScript runs. So
 * this looks for the other traces that `nohup` leaves.
 */
function detectNohup(): boolean {
  if (IS_WINDOWS || TERMINAL_FDS.some((fd) => fd !== STDIN)) return false
  if (isStdinWriteOnly() || parentIgnoresSighup()) return true
  // Only BSD's nohup leaves standard input on the terminal.
  if (process.platform === 'linux' && TERMINAL_FDS.includes(STDIN)) return false
  // Output that goes to another program, such as a task runner, belongs to a foreground job.
  const output = fstatSync(STDOUT)
  return !output.isFIFO() && !output.isSocket()
}

/** GNU nohup replaces a terminal on standard input with an unreadable /dev/null. */
function isStdinWriteOnly(): boolean {
  const flags = readProcField(`self/fdinfo/${STDIN}`, 'flags')
  return (Number.parseInt(flags, 8) & constants.O_WRONLY) !== 0
}

/** True in a script that runs under nohup. SIGHUP is the lowest bit of the mask. */
function parentIgnoresSighup(): boolean {
  const mask = readProcField(`${process.ppid}/status`, 'SigIgn')
  return (BigInt(`0x${mask}`) & 1n) !== 0n
}

/** Reads a numeric field of a file in Linux's /proc. Returns '0' if it is unavailable. */
function readProcField(path: string, name: string): string {
  try {
    const text = readFileSync(`/proc/${path}`, 'latin1')
    return new RegExp(`^${name}:\\s*([0-9a-f]+)$`, 'm').exec(text)?.[1] ?? '0'
  } catch {
    return '0'
  }
}

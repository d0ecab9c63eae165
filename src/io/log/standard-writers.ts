import { fstatSync } from 'node:fs'
import { FdWriter } from './fd-writer.ts'

/**
 * The process's writers for stdout and stderr, which never block the event loop. Node's own streams
 * write synchronously to files, to POSIX terminals and to Windows pipes, and buffer without limit
 * for POSIX pipes (https://nodejs.org/api/process.html#a-note-on-process-io).
 */

export type StandardStream = typeof process.stdout | typeof process.stderr

/** The libuv handle of a terminal stream. */
interface TerminalHandle {
  readonly fd?: number
  setBlocking?(isBlocking: boolean): void
}

/** A terminal that accepts nothing is paused, and may stay paused. A pipe's reader may be busy. */
const TERMINAL_STALL_TIMEOUT_MS = 1_000

const writersByFd = new Map<number, FdWriter>()

/** Returns a stream's writer. Streams with one destination share it, which keeps lines in order. */
export function getStandardWriter(stream: StandardStream): FdWriter {
  if (writersByFd.size === 0) process.once('exit', terminateIfBlocked)
  const writer =
    writersByFd.get(stream.fd) ??
    [...writersByFd].find(([fd]) => isSameFile(fd, stream.fd))?.[1] ??
    openWriter(stream)
  writersByFd.set(stream.fd, writer)
  return writer
}

/** Resolves once all output is written, or its reader has stalled. */
export async function closeStandardWriters(): Promise<void> {
  await Promise.all([...new Set(writersByFd.values())].map(async (writer) => writer.close()))
}

function openWriter(stream: StandardStream): FdWriter {
  if (stream.isTTY) makeTerminalNonBlocking(stream)
  const writer = new FdWriter(stream.fd, stream.isTTY ? TERMINAL_STALL_TIMEOUT_MS : undefined)
  // The report goes to stderr, since a program may be parsing stdout. The log replaces this
  // callback on its own writer.
  writer.onLinesLost = (lines) =>
    getStandardWriter(process.stderr).write(`piko: lines of output were lost: ${lines}\n`)
  return writer
}

/**
 * Keeps a paused terminal from blocking a thread. libuv reopens a terminal if it has permission,
 * and its handle then has a new descriptor. Otherwise, the open file description is shared with the
 * shell, and must not be changed.
 */
function makeTerminalNonBlocking(stream: StandardStream): void {
  const { _handle: handle } = stream as { readonly _handle?: TerminalHandle }
  if (handle?.fd !== undefined && handle.fd > process.stderr.fd) handle.setBlocking?.(false)
}

function isSameFile(fd: number, otherFd: number): boolean {
  if (process.platform === 'win32') return false
  try {
    const file = fstatSync(fd, { bigint: true })
    const other = fstatSync(otherFd, { bigint: true })
    return file.ino !== 0n && file.ino === other.ino && file.dev === other.dev
  } catch {
    return false
  }
}

/** Node waits for its thread pool at exit, so only a signal ends a process with a blocked write. */
function terminateIfBlocked(code: number): void {
  if (![...writersByFd.values()].some(({ isBlocked }) => isBlocked)) return
  // Service managers count SIGTERM as a clean exit.
  process.removeAllListeners('SIGTERM').kill(process.pid, code === 0 ? 'SIGTERM' : 'SIGKILL')
}

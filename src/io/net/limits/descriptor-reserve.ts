import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'

/** File descriptors reserved so that the admin port keeps working when all others are in use. */
const RESERVED_DESCRIPTORS = 32
/** Caps the reserve at 1/8 of the file descriptor limit, for processes with a low limit. */
const RESERVE_DIVISOR = 8

/**
 * Detects that the process is about to run out of file descriptors. At the limit, connections are
 * dropped silently: clients see a reset, and the process gets no event. New descriptors always take
 * the lowest free number, so a number near the limit means that almost all are in use.
 */
export class DescriptorReserve {
  private readonly firstReservedFd: number

  /** `limit` is the maximum number of file descriptors that the process may open. */
  constructor(limit: number = openFilesLimit()) {
    this.firstReservedFd =
      limit - Math.min(RESERVED_DESCRIPTORS, Math.floor(limit / RESERVE_DIVISOR))
  }

  /** Whether the socket's file descriptor is in the reserved range. */
  isReserved(socket: Socket): boolean {
    // Node has no public API for the descriptor. If it is unavailable, nothing is reserved.
    const { _handle: handle } = socket as Socket & { _handle?: { fd?: number } | null }
    return (handle?.fd ?? -1) >= this.firstReservedFd
  }
}

/** The soft limit of open files (`ulimit -n`) on Linux; infinite elsewhere. */
function openFilesLimit(): number {
  try {
    const text = readFileSync('/proc/self/limits', 'utf8')
    const limit = /^Max open files +(\d+)/m.exec(text)?.[1]
    return limit === undefined ? Number.POSITIVE_INFINITY : Number(limit)
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

import { GROWN_SHARE } from '../yamux/config.ts'
import type { HeldBudget } from '../yamux/config.ts'

/** Above this share of the budget, streams that hold more than FAIR_BYTES are reset. */
const PRESSURE = 0.75

/** The bytes that a stream may hold then. A stream whose consumer keeps up holds less. */
const FAIR_BYTES = 64 * 1024

/**
 * A shared limit on received bytes that the consumers of all sessions have not processed:
 *
 *     0 ──────────── ¾ ──────────────── bytesMax
 *       all streams  │ up to FAIR_BYTES │ no stream
 *
 * So streams with a stuck consumer are reset first, and the others continue.
 */
export class BufferBudget implements HeldBudget {
  private readonly bytesMax: number
  private held = 0
  private grown = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get heldBytes(): number {
    return this.held
  }

  hold(byteCount: number, streamBytes: number): boolean {
    this.held += byteCount
    if (this.held <= this.bytesMax * PRESSURE) return true
    return this.held <= this.bytesMax && streamBytes <= FAIR_BYTES
  }

  grow(byteCount: number): boolean {
    const isAfforded = this.held + this.grown + byteCount <= this.bytesMax * GROWN_SHARE
    if (byteCount > 0 && !isAfforded) return false
    this.grown += byteCount
    return true
  }
}

import type { HeldBudget } from '../../http2/config.ts'

/**
 * Lets windows grow while their growth and all unconsumed bytes stay within a limit. It resets no
 * stream: each may always fill its first window.
 */
export class GrowthBudget implements HeldBudget {
  private leftBytes: number

  constructor(bytesMax: number) {
    this.leftBytes = bytesMax
  }

  hold(byteCount: number): boolean {
    this.leftBytes -= byteCount
    return true
  }

  grow(byteCount: number): boolean {
    if (byteCount > 0 && byteCount > this.leftBytes) return false
    this.leftBytes -= byteCount
    return true
  }
}

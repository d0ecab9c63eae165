import type { HeldBudget } from '../../std/held-budget.ts'

/**
 * Lets windows grow while their growth and all unconsumed bytes stay within a limit. It resets no
 * stream: each may always fill its first window.
 */
export class GrowthBudget implements HeldBudget {
  private leftBytes: number

  constructor(bytesMax: number) {
    this.leftBytes = bytesMax
  }

  hold(byteCount: number): void {
    this.leftBytes -= byteCount
  }

  grow(byteCount: number): boolean {
    if (byteCount > 0 && byteCount > this.leftBytes) return false
    this.leftBytes -= byteCount
    return true
  }
}

import type { HeldBudget } from '../../std/held-budget.ts'

/**
 * Lets receive windows grow as long as total growth plus buffered bytes stays within a limit. It
 * never resets a stream: every stream can always fill its initial window.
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

import type { ReceiveBudget } from '#std/receive-budget.ts'

/**
 * Lets receive windows grow as long as total growth plus buffered bytes stays within a limit.
 * Reaching the limit only stops growth and never resets a stream: every stream can always fill its
 * initial window.
 */
export class WindowGrowthBudget implements ReceiveBudget {
  private remainingBytes: number

  constructor(bytesMax: number) {
    this.remainingBytes = bytesMax
  }

  adjustBufferedBytes(byteCount: number): void {
    this.remainingBytes -= byteCount
  }

  grow(byteCount: number): boolean {
    if (byteCount > 0 && byteCount > this.remainingBytes) return false
    this.remainingBytes -= byteCount
    return true
  }
}

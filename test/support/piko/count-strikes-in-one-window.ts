import { onTestFinished, vi } from 'vitest'
import { StrikeCounter } from '#io/net/limits/bans.ts'

/** Stops the clock of the per-second ban threshold, which a busy machine is too slow to reach. */
export function countStrikesInOneWindow(): void {
  // oxlint-disable-next-line typescript/unbound-method -- it is called with its receiver below
  const { record } = StrikeCounter.prototype
  const spy = vi.spyOn(StrikeCounter.prototype, 'record').mockImplementation(function (
    this: StrikeCounter,
    address,
  ) {
    return record.call(this, address, 0)
  })
  onTestFinished(() => spy.mockRestore())
}

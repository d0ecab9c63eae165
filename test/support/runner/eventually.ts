import { vi } from 'vitest'

/** The timeout for waiting for a state. It is long, so that only hung tests reach it. */
export const WAIT_TIMEOUT_MS = 60_000

/** Repeats a check until it does not throw, for states that no event announces. */
export async function eventually<Result>(check: () => Result | Promise<Result>): Promise<Result> {
  return vi.waitFor(check, { timeout: WAIT_TIMEOUT_MS })
}

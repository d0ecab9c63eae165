import { vi } from 'vitest'

/** How long a test waits for a state. It only ends tests that hang; a busy machine is just slow. */
export const WAIT_TIMEOUT_MS = 60_000

/** Repeats a check until it does not throw, for states that no event announces. */
export async function eventually<Result>(check: () => Result | Promise<Result>): Promise<Result> {
  return vi.waitFor(check, { timeout: WAIT_TIMEOUT_MS })
}

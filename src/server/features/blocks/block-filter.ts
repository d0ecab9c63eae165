import type { RequestFilter } from '../../policy/request-filter.ts'

const BLOCKED = { status: 403, error: 'endpoint is blocked', kind: 'request' } as const

/** Agents go on trying after a 503, so that they are back soon after the block ends. */
const BLOCKED_LISTENER = { ...BLOCKED, status: 503 } as const

/** Refuses requests and listeners until `endMs`, in milliseconds since 1970. */
export function blockFilter(endMs: number): RequestFilter {
  return {
    request: () => (Date.now() < endMs ? BLOCKED : undefined),
    listener: () => (Date.now() < endMs ? BLOCKED_LISTENER : undefined),
  }
}

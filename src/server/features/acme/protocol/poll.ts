import { setTimeout as delay } from 'node:timers/promises'
import type { AcmeAccount } from './acme-account.ts'
import { required, type AcmeResponse } from './acme-transport.ts'

const FIRST_WAIT_MS = 250
const BACKOFF_MAX_MS = 5_000
/** Some authorities ask for a day, and decide within seconds. */
const WAIT_MAX_MS = 10_000
const TIMEOUT_MS = 180_000

interface Poll<Resource> {
  readonly url: string
  /** The name of the resource in errors. */
  readonly what: string
  readonly parse: (json: unknown) => Resource | undefined
  /** Whether to read it again. `retryAfterMs` is the whole wait that the authority asks for. */
  readonly goesOn: (resource: Resource, retryAfterMs: number) => boolean
  /** The response to the request that began the work. */
  readonly after?: AcmeResponse | undefined
  readonly signal: AbortSignal
}

/**
 * Reads a resource while the authority works on it, and obeys `Retry-After` up to WAIT_MAX_MS.
 * After TIMEOUT_MS it resolves with the resource as it is, so the caller must check its state.
 */
export async function poll<Resource>(
  account: AcmeAccount,
  { url, what, parse, goesOn, after, signal }: Poll<Resource>,
): Promise<Resource> {
  const deadlineMs = performance.now() + TIMEOUT_MS
  let retryAfterMs = after?.retryAfterMs ?? 0
  for (let backoffMs = FIRST_WAIT_MS; ; backoffMs = Math.min(2 * backoffMs, BACKOFF_MAX_MS)) {
    await delay(Math.max(backoffMs, Math.min(retryAfterMs, WAIT_MAX_MS)), undefined, { signal })
    const response = await account.post(url, undefined, signal)
    const resource = required(parse(response.json), what)
    retryAfterMs = response.retryAfterMs
    if (!goesOn(resource, retryAfterMs) || performance.now() >= deadlineMs) return resource
  }
}

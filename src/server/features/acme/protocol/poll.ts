import { setTimeout as delay } from 'node:timers/promises'
import type { AcmeAccount } from './acme-account.ts'
import { requireValid, type AcmeResponse } from './acme-transport.ts'

const FIRST_WAIT_MS = 250
const BACKOFF_MAX_MS = 5_000
/**
 * The maximum Retry-After delay that is honoured. Some CAs send a delay of a day but finish within
 * seconds.
 */
const WAIT_MAX_MS = 10_000
const TIMEOUT_MS = 180_000

interface PollOptions<Resource> {
  readonly url: string
  /** The resource name to use in error messages. */
  readonly resourceName: string
  readonly parse: (json: unknown) => Resource | undefined
  /** Whether to poll again. `retryAfterMs` is the uncapped delay that the CA requested. */
  readonly shouldContinue: (resource: Resource, retryAfterMs: number) => boolean
  /** The response to the request that started the operation. */
  readonly initialResponse?: AcmeResponse | undefined
  readonly signal: AbortSignal
}

/**
 * Polls a resource while the CA processes it, honouring `Retry-After` up to WAIT_MAX_MS. After
 * TIMEOUT_MS it returns the resource as is, so the caller must check its status.
 */
export async function poll<Resource>(
  account: AcmeAccount,
  { url, resourceName, parse, shouldContinue, initialResponse, signal }: PollOptions<Resource>,
): Promise<Resource> {
  const deadlineMs = performance.now() + TIMEOUT_MS
  let retryAfterMs = initialResponse?.retryAfterMs ?? 0
  for (let backoffMs = FIRST_WAIT_MS; ; backoffMs = Math.min(2 * backoffMs, BACKOFF_MAX_MS)) {
    await delay(Math.max(backoffMs, Math.min(retryAfterMs, WAIT_MAX_MS)), undefined, { signal })
    const response = await account.post(url, undefined, signal)
    const resource = requireValid(parse(response.json), resourceName)
    retryAfterMs = response.retryAfterMs
    if (!shouldContinue(resource, retryAfterMs) || performance.now() >= deadlineMs) return resource
  }
}

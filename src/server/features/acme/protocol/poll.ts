import { setTimeout as delay } from 'node:timers/promises'
import type { AcmeAccount } from './acme-account.ts'
import { AcmeError } from './acme-error.ts'
import { required, type AcmeResponse } from './acme-transport.ts'

const FIRST_WAIT_MS = 250
const WAIT_MAX_MS = 5_000
const PATIENCE_MS = 180_000

export interface Poll<Resource> {
  readonly url: string
  /** The name of the resource in errors. */
  readonly what: string
  readonly parse: (json: unknown) => Resource | undefined
  /** The states in which the authority is still at work. */
  readonly during: readonly string[]
  /** The response to the request that began the work. */
  readonly after?: AcmeResponse | undefined
  readonly signal: AbortSignal
}

/** Reads a resource until the authority has decided, and obeys its `Retry-After`. */
export async function poll<Resource extends { readonly status: string }>(
  account: AcmeAccount,
  { url, what, parse, during, after, signal }: Poll<Resource>,
): Promise<Resource> {
  const deadlineMs = performance.now() + PATIENCE_MS
  let retryAfterMs = after?.retryAfterMs ?? 0
  for (let ownMs = FIRST_WAIT_MS; ; ownMs = Math.min(2 * ownMs, WAIT_MAX_MS)) {
    const waitMs = Math.max(ownMs, retryAfterMs)
    if (performance.now() + waitMs > deadlineMs) {
      const message = `the authority has not decided on the ${what} yet`
      throw new AcmeError('timeout', message, { retryAfterMs })
    }
    await delay(waitMs, undefined, { signal })
    const response = await account.post(url, undefined, signal)
    const resource = required(parse(response.json), what)
    if (!during.includes(resource.status)) return resource
    retryAfterMs = response.retryAfterMs
  }
}

import { setTimeout as delay } from 'node:timers/promises'
import { shaped } from '../../../../std/shape.ts'
import { AcmeAccount, type AcmeAccountOptions } from './acme-account.ts'
import { AcmeError, oneLine, problemError } from './acme-error.ts'
import { httpsUrl, required, type AcmeResponse } from './acme-transport.ts'
import type { Challenge, ChallengeSolver } from './challenge-solver.ts'
import { issuedCertificate, type IssuedCertificate } from './issued-certificate.ts'
import { certificateId, certificateRequest, newPrivateKey } from './x509.ts'

/** All that another process with the same account needs to finish an order. */
export interface PlacedOrder {
  readonly url: string
  /** The private key of the future certificate, as PEM. */
  readonly key: string
}

interface OrderOptions {
  /** The chain of the certificate that this one renews (RFC 9773 §5). */
  readonly replaces?: string | undefined
  /** An earlier order for the same names. A new one is placed only if it cannot be finished. */
  readonly resume?: PlacedOrder | undefined
  /** Called with a new order, so that the caller can save it. The order waits until it resolves. */
  readonly onPlaced?: ((order: PlacedOrder) => Promise<void> | void) | undefined
  /** Makes the call reject with the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** When the authority wants a renewal (RFC 9773 §4.2), in milliseconds since 1970. */
interface RenewalInfo {
  readonly startMs: number
  readonly endMs: number
  /** When to ask again: between a minute and a day from now. */
  readonly retryAfterMs: number
}

interface Job {
  readonly names: readonly string[]
  readonly solver: ChallengeSolver
  readonly signal: AbortSignal
}

const HOUR_MS = 3_600_000

const parseOrder = shaped({
  status: 'text',
  authorizations: 'list',
  finalize: 'text',
  expires: 'text?',
  certificate: 'text?',
})
const parseRenewal = shaped({ suggestedWindow: 'object' })
const parseWindow = shaped({ start: 'text', end: 'text' })
const parseFailure = shaped({ error: 'object' })

type Order = NonNullable<ReturnType<typeof parseOrder>>

/**
 * Gets certificates from an authority by ACME (RFC 8555). An order can be resumed in any of its
 * states (§7.1.6), also by another process with the same account:
 *
 *     pending ──challenges──▶ ready ──finalize──▶ processing ──▶ valid ──download──▶ certificate
 *        └──────────────────────┴─────────────────────┴──▶ invalid
 *
 * A slow authority cannot hold an order for ever: each request has a timeout, and each wait for a
 * decision ends after POLL_TIMEOUT_MS. The client then rejects with an AcmeError, as for any other
 * failure of the authority. It is the caller's job to try again later.
 */
export class AcmeClient {
  private readonly account: AcmeAccount

  constructor(options: AcmeAccountOptions) {
    this.account = new AcmeAccount(options)
  }

  /** Orders one certificate for all `names`, which are in lower case and may begin with `*.`. */
  async order(
    names: readonly string[],
    solver: ChallengeSolver,
    options: OrderOptions = {},
  ): Promise<IssuedCertificate> {
    const { replaces, resume, onPlaced, signal = new AbortController().signal } = options
    const job = { names, solver, signal }
    try {
      const resumed = resume === undefined ? undefined : await this.resume(resume, job)
      if (resumed !== undefined) return resumed
      const { location, json } = await this.place(job, replaces)
      const url = required(location, 'order URL')
      httpsUrl(url)
      const placed = { url, key: newPrivateKey() }
      await onPlaced?.(placed)
      return await this.finish(required(parseOrder(json), 'order'), placed, job)
    } catch (error) {
      signal.throwIfAborted()
      throw error
    }
  }

  /** Asks when to renew the chain's certificate; undefined if the authority does not offer that. */
  async renewalInfo(
    chain: string,
    signal: AbortSignal = new AbortController().signal,
  ): Promise<RenewalInfo | undefined> {
    const { renewalInfo } = await this.account.directory(signal)
    const id = certificateId(chain)
    if (renewalInfo === undefined || id === undefined) return undefined
    const response = await this.account.get(`${renewalInfo.replace(/\/$/, '')}/${id}`, signal)
    const window = parseWindow(parseRenewal(response.json)?.suggestedWindow)
    const [startMs, endMs] = [Date.parse(window?.start ?? ''), Date.parse(window?.end ?? '')]
    required(startMs < endMs || undefined, 'renewal window')
    // The bounds and the default are those of RFC 9773 §4.3.2 and §4.3.3.
    const askedMs = response.retryAfterMs || 6 * HOUR_MS
    return { startMs, endMs, retryAfterMs: Math.min(Math.max(askedMs, 60_000), 24 * HOUR_MS) }
  }

  /**
   * Places a new order. It names the certificate that it replaces, if the authority accepts that.
   */
  private async place({ names, signal }: Job, chain: string | undefined): Promise<AcmeResponse> {
    const { newOrder, renewalInfo } = await this.account.directory(signal)
    const identifiers = names.map((value) => ({ type: 'dns', value }))
    const replaces = chain === undefined ? undefined : certificateId(chain)
    if (replaces !== undefined && renewalInfo !== undefined) {
      try {
        return await this.account.post(newOrder, { identifiers, replaces }, signal)
      } catch (error) {
        // Try again without `replaces`. The certificate may have been replaced already, or belong
        // to another account or authority. Only the first case has an error type of its own, and
        // some authorities report the others with status 500.
        if (!isPermanent(error, 500)) throw error
      }
    }
    return this.account.post(newOrder, { identifiers }, signal)
  }

  /**
   * Finishes an earlier order. Resolves with undefined if a new order is needed: the earlier one is
   * unknown, invalid or expired, or its certificate cannot be downloaded or used.
   */
  private async resume(placed: PlacedOrder, job: Job): Promise<IssuedCertificate | undefined> {
    let order: Order
    try {
      const { json } = await this.account.post(placed.url, undefined, job.signal)
      order = required(parseOrder(json), 'order')
    } catch (error) {
      if (isPermanent(error, 499)) return undefined
      throw error
    }
    if (order.status === 'invalid' || Date.parse(order.expires ?? '') < Date.now()) return undefined
    try {
      return await this.finish(order, placed, job)
    } catch (error) {
      const isUnusable = error instanceof AcmeError && error.code === 'certificate'
      if (order.status === 'valid' && (isUnusable || isPermanent(error, 499))) return undefined
      throw error
    }
  }

  /** Takes an order from its present state to the certificate (RFC 8555 §7.4). */
  private async finish(begun: Order, placed: PlacedOrder, job: Job): Promise<IssuedCertificate> {
    const { account } = this
    const { names, signal } = job
    const resource = { url: placed.url, what: 'order', parse: parseOrder, signal }
    let order = begun
    let after: AcmeResponse | undefined
    if (order.status === 'pending') {
      await authorize(account, order.authorizations.map(String), job)
      order = await poll(account, { ...resource, during: ['pending'] })
    }
    if (order.status === 'ready') {
      const csr = certificateRequest(names, placed.key).toString('base64url')
      after = await account.post(order.finalize, { csr }, signal)
      order = required(parseOrder(after.json), 'order')
    }
    const during = ['ready', 'processing']
    if (during.includes(order.status)) order = await poll(account, { ...resource, during, after })
    if (order.status !== 'valid') throw problemError('the order failed', parseFailure(order)?.error)
    const url = required(order.certificate, 'certificate URL')
    const { text } = await account.post(url, undefined, signal)
    return issuedCertificate(text, { names, key: placed.key })
  }
}

/** Whether the authority refused with a status up to `statusMax`, and waiting will not help. */
function isPermanent(error: unknown, statusMax: number): boolean {
  if (!(error instanceof AcmeError) || error.status === undefined) return false
  const { status, type, retryAfterMs } = error
  const isTemporary = status === 429 || type === 'rateLimited' || type === 'badNonce'
  return status >= 400 && status <= statusMax && !isTemporary && retryAfterMs === 0
}

/** An authorization whose challenge the authority has not validated yet. */
interface PendingAuthorization {
  readonly url: string
  readonly challenge: Challenge
  /** Undefined if the authority is validating already. */
  readonly challengeUrl: string | undefined
}

const parseAuthorization = shaped({ status: 'text', identifier: 'object', challenges: 'list' })
const parseChallenge = shaped({ type: 'text', url: 'text', status: 'text', token: 'text' })

type Authorization = NonNullable<ReturnType<typeof parseAuthorization>>

/** Proves control of each name that the account has no valid authorization for (RFC 8555 §7.5). */
async function authorize(account: AcmeAccount, urls: readonly string[], job: Job): Promise<void> {
  const { names, solver, signal } = job
  required(urls.length <= names.length || undefined, 'list of authorizations')
  const open: PendingAuthorization[] = []
  for (const url of urls) open.push(...(await readPending(account, url, job)))
  if (open.length === 0) return
  const presented: Challenge[] = []
  try {
    try {
      for (const { challenge } of open) {
        presented.push(challenge)
        await solver.present(challenge, signal)
      }
      await solver.settle?.(presented, signal)
    } catch (cause) {
      throw new AcmeError('solver', `cannot publish the ${solver.type} challenge`, { cause })
    }
    await validate(account, open, signal)
  } finally {
    // Clean up one at a time, since two runs of a hook may edit the same DNS record. After an abort
    // the responses stay: another node may be resuming the order.
    for (const challenge of signal.aborted ? [] : presented) {
      await solver.cleanUp(challenge).catch(() => {})
    }
  }
}

/** Reads an authorization and picks the solver's challenge. Returns none if it is valid already. */
async function readPending(
  account: AcmeAccount,
  url: string,
  { names, solver, signal }: Job,
): Promise<PendingAuthorization[]> {
  const { json } = await account.post(url, undefined, signal)
  const authorization = required(parseAuthorization(json), 'authorization')
  // The name goes to a solver, and perhaps to a hook. So only a name of the order is accepted.
  const bases = names.map((name) => name.replace(/^\*\./, ''))
  const base = bases.find((each) => each === authorization.identifier['value'])
  const name = required(base, 'name in an authorization')
  if (authorization.status === 'valid') return []
  if (authorization.status !== 'pending') throw failureOf(name, authorization)
  const offer = authorization.challenges.map(parseChallenge).find((it) => it?.type === solver.type)
  if (offer === undefined) {
    throw new AcmeError('refused', `the authority offers no ${solver.type} challenge for ${name}`)
  }
  const token = required(/^[\w-]{1,256}$/.exec(offer.token)?.[0], 'token')
  const challenge = { name, token, keyAuthorization: await account.keyAuthorization(token) }
  return [{ url, challenge, challengeUrl: offer.status === 'pending' ? offer.url : undefined }]
}

/** Asks the authority to validate the challenges, and waits until all are valid. */
async function validate(
  account: AcmeAccount,
  open: readonly PendingAuthorization[],
  signal: AbortSignal,
): Promise<void> {
  let after: AcmeResponse | undefined
  for (const { challengeUrl } of open) {
    if (challengeUrl !== undefined) after = await account.post(challengeUrl, {}, signal)
  }
  const resource = { what: 'authorization', parse: parseAuthorization, during: ['pending'] }
  for (const { url, challenge } of open) {
    const authorization = await poll(account, { ...resource, url, after, signal })
    if (authorization.status !== 'valid') throw failureOf(challenge.name, authorization)
    after = undefined
  }
}

function failureOf(name: string, { status, challenges }: Authorization): AcmeError {
  const problem = challenges.map(parseFailure).find((each) => each !== undefined)?.error
  const what = `the authority could not validate ${name}`
  return problemError(what, problem ?? { detail: `the authorization is ${oneLine(status)}` })
}

const POLL_FIRST_WAIT_MS = 250
const POLL_WAIT_MAX_MS = 5_000
const POLL_TIMEOUT_MS = 180_000

interface Poll<Resource> {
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
async function poll<Resource extends { readonly status: string }>(
  account: AcmeAccount,
  { url, what, parse, during, after, signal }: Poll<Resource>,
): Promise<Resource> {
  const deadlineMs = performance.now() + POLL_TIMEOUT_MS
  let retryAfterMs = after?.retryAfterMs ?? 0
  for (
    let backoffMs = POLL_FIRST_WAIT_MS;
    ;
    backoffMs = Math.min(2 * backoffMs, POLL_WAIT_MAX_MS)
  ) {
    const waitMs = Math.max(backoffMs, retryAfterMs)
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

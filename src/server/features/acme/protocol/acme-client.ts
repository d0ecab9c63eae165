import { shaped } from '../../../../std/shape.ts'
import { AcmeAccount, type AcmeAccountOptions } from './acme-account.ts'
import { AcmeError, problemError } from './acme-error.ts'
import { httpsUrl, required, type AcmeResponse } from './acme-transport.ts'
import { authorize } from './authorize.ts'
import type { ChallengeSolver } from './challenge-solver.ts'
import { issuedCertificate, type IssuedCertificate } from './issued-certificate.ts'
import { poll } from './poll.ts'
import { certificateId, certificateRequest, newPrivateKey } from './x509.ts'

/** All that another process with the same account needs to finish an order. */
export interface PlacedOrder {
  readonly url: string
  /** The private key of the future certificate, as PEM. */
  readonly key: string
}

export interface OrderOptions {
  /** The chain of the certificate that this one renews (RFC 9773 §5). */
  readonly replaces?: string | undefined
  /** An earlier order for the same names. A new one is placed only if this one is of no use. */
  readonly resume?: PlacedOrder | undefined
  /** Saves a new order. The order goes on when it resolves. */
  readonly onPlaced?: ((order: PlacedOrder) => Promise<void> | void) | undefined
  /** Makes the call reject with the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** When the authority wants a renewal (RFC 9773 §4.2), in milliseconds since 1970. */
export interface RenewalInfo {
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
 * Gets certificates from an authority by ACME (RFC 8555). It rejects with an AcmeError, and leaves
 * further attempts to its caller. An order is resumed in any of its states (§7.1.6):
 *
 *     pending ──challenges──▶ ready ──finalize──▶ processing ──▶ valid ──download──▶ certificate
 *        └──────────────────────┴─────────────────────┴──▶ invalid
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

  /** Undefined if the authority gives no such advice. */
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

  private async place({ names, signal }: Job, chain: string | undefined): Promise<AcmeResponse> {
    const { newOrder, renewalInfo } = await this.account.directory(signal)
    const identifiers = names.map((value) => ({ type: 'dns', value }))
    const replaces = chain === undefined ? undefined : certificateId(chain)
    if (replaces !== undefined && renewalInfo !== undefined) {
      try {
        return await this.account.post(newOrder, { identifiers, replaces }, signal)
      } catch (error) {
        // The certificate may be replaced already, or come from another account or authority. Only
        // the first case has a type of its own, and some authorities report the others with 500.
        if (!isLasting(error, 500)) throw error
      }
    }
    return this.account.post(newOrder, { identifiers }, signal)
  }

  /** Undefined if the order is of no use. */
  private async resume(placed: PlacedOrder, job: Job): Promise<IssuedCertificate | undefined> {
    let order: Order
    try {
      const { json } = await this.account.post(placed.url, undefined, job.signal)
      order = required(parseOrder(json), 'order')
    } catch (error) {
      if (isLasting(error, 499)) return undefined
      throw error
    }
    if (order.status === 'invalid' || Date.parse(order.expires ?? '') < Date.now()) return undefined
    try {
      return await this.finish(order, placed, job)
    } catch (error) {
      const isUnusable = error instanceof AcmeError && error.code === 'certificate'
      if (order.status === 'valid' && (isUnusable || isLasting(error, 499))) return undefined
      throw error
    }
  }

  private async finish(begun: Order, placed: PlacedOrder, job: Job): Promise<IssuedCertificate> {
    const { account } = this
    const { names, signal } = job
    const resource = { url: placed.url, what: 'order', parse: parseOrder, signal }
    let order = begun
    let after: AcmeResponse | undefined
    if (order.status === 'pending') {
      await authorize(account, { ...job, urls: order.authorizations.map(String) })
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

/** Whether the authority refused a request in a way that no wait will change. */
function isLasting(error: unknown, statusMax: number): boolean {
  if (!(error instanceof AcmeError) || error.status === undefined) return false
  const { status, type, retryAfterMs } = error
  const isPassing = status === 429 || type === 'rateLimited' || type === 'badNonce'
  return status >= 400 && status <= statusMax && !isPassing && retryAfterMs === 0
}

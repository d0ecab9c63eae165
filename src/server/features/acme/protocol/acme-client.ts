import { X509Certificate } from 'node:crypto'
import { isObject, shaped } from '../../../../std/shape.ts'
import { AcmeAccount, type AcmeAccountOptions } from './acme-account.ts'
import { AcmeError, hasType, isPermanent, oneLine, problemError } from './acme-error.ts'
import { httpsUrl, pageUrl, required, type AcmeResponse } from './acme-transport.ts'
import { authorize, type Proof } from './authorize.ts'
import type { ChallengeSolver } from './challenge-solver.ts'
import { issuedCertificate, rootsOf, type IssuedCertificate } from './issued-certificate.ts'
import { poll } from './poll.ts'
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
  /** One of the profiles that the directory lists; '' leaves the choice to the authority. */
  readonly profile?: string | undefined
  /** The common name of the root that the chain should lead to; '' takes the default chain. */
  readonly preferredChain?: string | undefined
  /** An earlier order for the same names. A new one is placed only if it cannot be finished. */
  readonly resume?: PlacedOrder | undefined
  /** Gives up `resume`, unless the authority says that it is finalized. */
  readonly onlyIfFinalized?: boolean | undefined
  /** Called with a new order, so that the caller can save it. The order waits until it resolves. */
  readonly onPlaced?: ((order: PlacedOrder) => Promise<void> | void) | undefined
  /** Makes the call reject with the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** When the authority wants a renewal (RFC 9773 §4.2), in milliseconds since 1970. */
export interface RenewalInfo {
  readonly startMs: number
  readonly endMs: number
  /** A page that tells operators why. */
  readonly explanationUrl: string | undefined
  /** When to ask again: between a minute and a day from now. */
  readonly retryAfterMs: number
}

type Job = Proof & Omit<OrderOptions, 'signal'>

const HOUR_MS = 3_600_000
const ALTERNATES_MAX = 5
/** The code of the reason `keyCompromise` (RFC 5280 §5.3.1). */
const KEY_COMPROMISE = 1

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
 * A slow authority cannot hold a call for ever: each request and each wait for a decision has a
 * timeout. The client then rejects with an AcmeError, as for any other failure of the authority. It
 * is the caller's job to try again later.
 */
export class AcmeClient {
  private readonly account: AcmeAccount

  constructor(options: AcmeAccountOptions) {
    this.account = new AcmeAccount(options)
  }

  /** Resolves with the account's URL. It creates the account if the key is new to the authority. */
  async register(signal: AbortSignal): Promise<string> {
    return this.account.accountUrl(signal)
  }

  /** Orders one certificate for all `names`, which are in lower case and may begin with `*.`. */
  async order(
    names: readonly string[],
    solver: ChallengeSolver,
    options: OrderOptions = {},
  ): Promise<IssuedCertificate> {
    const { resume, onPlaced, signal = new AbortController().signal } = options
    const job = { ...options, names, solver, signal }
    try {
      const resumed = resume === undefined ? undefined : await this.resume(resume, job)
      if (resumed !== undefined) return resumed
      const { location, json } = await this.place(job)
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
    const { json } = response
    const window = parseWindow(parseRenewal(json)?.suggestedWindow)
    const [startMs, endMs] = [Date.parse(window?.start ?? ''), Date.parse(window?.end ?? '')]
    required(startMs < endMs || undefined, 'renewal window')
    const explanationUrl = isObject(json) ? pageUrl(json['explanationURL']) : undefined
    // The bounds and the default are those of RFC 9773 §4.3.2 and §4.3.3.
    const askedMs = response.retryAfterMs || 6 * HOUR_MS
    const retryAfterMs = Math.min(Math.max(askedMs, 60_000), 24 * HOUR_MS)
    return { startMs, endMs, explanationUrl, retryAfterMs }
  }

  /**
   * Revokes the chain's certificate (RFC 8555 §7.6), and resolves also if it was revoked before.
   * `key` is its private key, and `reason` a code of RFC 5280 §5.3.1. It creates no account.
   *
   * The account signs where it may, because Let's Encrypt takes a signature of the certificate's
   * key as proof that the key is compromised, whatever the reason says.
   */
  async revoke(chain: string, key: string, reason: number, signal: AbortSignal): Promise<void> {
    const { account } = this
    const url = required((await account.directory(signal)).revokeCert, 'URL for revocations')
    const certificate = new X509Certificate(chain).raw.toString('base64url')
    // RFC 5280 §5.3.1 wants no code in place of `unspecified`.
    const payload = { certificate, ...(reason !== 0 && { reason }) }
    try {
      if (reason !== KEY_COMPROMISE && (await this.postIfPermitted(url, payload, signal))) return
      await account.postWithKey({ url, key }, payload, signal)
    } catch (error) {
      if (!hasType(error, 'alreadyRevoked')) throw error
    }
  }

  /** Resolves with false if the account does not exist, is dead, or may not do this. */
  private async postIfPermitted(url: string, body: object, signal: AbortSignal): Promise<boolean> {
    try {
      if ((await this.account.lookUp(signal)) === undefined) return false
      await this.account.post(url, body, signal)
      return true
    } catch (error) {
      if (!(error instanceof AcmeError)) throw error
      if (error.code === 'account' || error.type === 'unauthorized') return false
      throw error
    }
  }

  /**
   * Places a new order. It names the certificate that it replaces, if the authority accepts that.
   */
  private async place(job: Job): Promise<AcmeResponse> {
    const { names, replaces: chain, profile = '', signal } = job
    const { newOrder, renewalInfo, meta } = await this.account.directory(signal)
    if (profile !== '') checkProfile(profile, meta?.['profiles'])
    const identifiers = names.map((value) => ({ type: 'dns', value }))
    const order = { identifiers, ...(profile !== '' && { profile }) }
    const replaces = chain === undefined ? undefined : certificateId(chain)
    if (replaces !== undefined && renewalInfo !== undefined) {
      try {
        return await this.account.post(newOrder, { ...order, replaces }, signal)
      } catch (error) {
        // Try again without `replaces`. The certificate may have been replaced already, or belong
        // to another account or authority. Only the first case has an error type of its own, and
        // some authorities report the others with status 500.
        if (!isPermanent(error, 500)) throw error
      }
    }
    return this.account.post(newOrder, order, signal)
  }

  /**
   * Finishes an earlier order. Resolves with undefined if a new order is needed: the earlier one is
   * unknown or in no state to go on, or its certificate cannot be downloaded or used.
   */
  private async resume(placed: PlacedOrder, job: Job): Promise<IssuedCertificate | undefined> {
    let order: Order
    try {
      const { json } = await this.account.post(placed.url, undefined, job.signal)
      order = required(parseOrder(json), 'order')
    } catch (error) {
      if (isPermanent(error)) return undefined
      throw error
    }
    if (!isWorthResuming(order, job)) return undefined
    try {
      return await this.finish(order, placed, job)
    } catch (error) {
      const isUnusable = error instanceof AcmeError && error.code === 'certificate'
      if (order.status === 'valid' && isUnusable) return undefined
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
      order = await poll(account, { ...resource, goesOn: ({ status }) => status === 'pending' })
    }
    if (order.status === 'ready') {
      const csr = certificateRequest(names, placed.key).toString('base64url')
      after = await account.post(order.finalize, { csr }, signal)
      order = required(parseOrder(after.json), 'order')
    }
    if (isIssuing(order)) order = await poll(account, { ...resource, goesOn: isIssuing, after })
    if (isIssuing(order) || order.status === 'pending') {
      throw new AcmeError('timeout', `the order is still ${order.status} at the authority`)
    }
    if (order.status !== 'valid') throw problemError('the order failed', parseFailure(order)?.error)
    return this.download(required(order.certificate, 'certificate URL'), placed.key, job)
  }

  /** The preferred chain if the authority offers it (RFC 8555 §7.4.2), or else its default. */
  private async download(url: string, key: string, job: Job): Promise<IssuedCertificate> {
    const { names, preferredChain = '', signal } = job
    const { text, alternates } = await this.account
      .post(url, undefined, signal)
      .catch((cause: unknown) => {
        if (!isPermanent(cause)) throw cause
        throw new AcmeError('certificate', 'the issued certificate cannot be downloaded', { cause })
      })
    const usual = issuedCertificate(text, { names, key })
    if (preferredChain === '' || rootsOf(usual.chain).includes(preferredChain)) return usual
    for (const link of alternates.slice(0, ALTERNATES_MAX)) {
      try {
        const response = await this.account.post(new URL(link, url).href, undefined, signal)
        const other = issuedCertificate(response.text, { names, key })
        if (rootsOf(other.chain).includes(preferredChain)) return other
      } catch {
        // Any chain is better than no certificate.
        signal.throwIfAborted()
      }
    }
    return usual
  }
}

function isIssuing({ status }: Order): boolean {
  return status === 'ready' || status === 'processing'
}

/** A certificate outlasts its order, so `expires` does not end an order that is valid. */
function isWorthResuming({ status, expires = '' }: Order, { onlyIfFinalized }: Job): boolean {
  if (status === 'valid') return true
  if (Date.parse(expires) < Date.now()) return false
  if (status === 'processing') return true
  return onlyIfFinalized !== true && (status === 'pending' || status === 'ready')
}

/** An authority that knows no profiles would ignore the wish, and issue another certificate. */
function checkProfile(profile: string, offered: unknown): void {
  const names = isObject(offered) ? Object.keys(offered) : []
  if (names.includes(profile)) return
  const known = oneLine(names.join(', ')) || 'none'
  throw new AcmeError('response', `the authority has no profile ${profile}; it offers ${known}`)
}

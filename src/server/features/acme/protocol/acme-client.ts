import { X509Certificate } from 'node:crypto'
import { isObject, shapeValidator } from '#std/shape.ts'
import { AcmeAccount, type AcmeAccountOptions } from './acme-account.ts'
import { AcmeError, hasType, isPermanent, sanitizeLine, toAcmeError } from './acme-error.ts'
import { parseHttpsUrl, parsePageUrl, requireValid, type AcmeResponse } from './acme-transport.ts'
import { authorize, type AuthorizeOptions } from './authorize.ts'
import type { ChallengeSolver } from './challenge-solver.ts'
import {
  parseIssuedCertificate,
  getRootNames,
  type IssuedCertificate,
} from './issued-certificate.ts'
import { poll } from './poll.ts'
import { getAriCertificateId, createCsr, generatePrivateKey } from './x509.ts'

/** Everything that another process with the same account needs to finish an order. */
export interface PlacedOrder {
  readonly url: string
  /** The private key for the certificate being ordered, as PEM. */
  readonly key: string
}

interface OrderOptions {
  /**
   * The PEM chain of the certificate being renewed, for the order's `replaces` field (RFC 9773 §5).
   */
  readonly replaces?: string | undefined
  /** The certificate profile, which must be listed in the CA's directory. '' lets the CA choose. */
  readonly profile?: string | undefined
  /** The common name of the preferred root certificate. '' selects the default chain. */
  readonly preferredChain?: string | undefined
  /**
   * An earlier order for the same names to resume. A new order is placed only if the earlier one
   * cannot be completed.
   */
  readonly resume?: PlacedOrder | undefined
  /** If true, the earlier order is resumed only if the CA reports it as finalized. */
  readonly onlyIfFinalized?: boolean | undefined
  /**
   * Called with a newly placed order so that the caller can save it. The order proceeds once the
   * callback resolves.
   */
  readonly onPlaced?: ((order: PlacedOrder) => Promise<void> | void) | undefined
  /** Aborts the order, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** The renewal window suggested by the CA (ARI, RFC 9773 §4.2), as Unix time in ms. */
export interface RenewalInfo {
  readonly startMs: number
  readonly endMs: number
  /** The URL of a page on which the CA explains the renewal window. */
  readonly explanationUrl: string | undefined
  /** How long to wait before polling again: between one minute and one day. */
  readonly retryAfterMs: number
}

type OrderJob = AuthorizeOptions & Omit<OrderOptions, 'signal'>

const HOUR_MS = 3_600_000
const ALTERNATE_CHAINS_MAX = 5
/** The reason code for `keyCompromise` (RFC 5280 §5.3.1). */
const KEY_COMPROMISE = 1

const parseOrder = shapeValidator({
  status: 'text',
  authorizations: 'list',
  finalize: 'text',
  expires: 'text?',
  certificate: 'text?',
})
const parseRenewal = shapeValidator({ suggestedWindow: 'object' })
const parseWindow = shapeValidator({ start: 'text', end: 'text' })
const parseFailure = shapeValidator({ error: 'object' })

type Order = NonNullable<ReturnType<typeof parseOrder>>

/**
 * Obtains certificates from a CA using ACME (RFC 8555). An order can be resumed from any state
 * (§7.1.6), even by another process with the same account:
 *
 *     pending ──challenges──▶ ready ──finalize──▶ processing ──▶ valid ──download──▶ certificate
 *        └──────────────────────┴─────────────────────┴──▶ invalid
 *
 * A slow CA cannot block a call forever, because every request and every polling loop has a
 * timeout. On timeout the client rejects with an AcmeError, as it does for any other CA failure.
 * Retrying is up to the caller.
 */
export class AcmeClient {
  private readonly account: AcmeAccount

  constructor(options: AcmeAccountOptions) {
    this.account = new AcmeAccount(options)
  }

  /** Returns the account URL, creating the account if the CA does not know the key yet. */
  async registerAccount(signal: AbortSignal): Promise<string> {
    return this.account.getOrRegisterUrl(signal)
  }

  /** Orders one certificate for all `names`, which must be lowercase and may start with `*.`. */
  async order(
    names: readonly string[],
    solver: ChallengeSolver,
    options: OrderOptions = {},
  ): Promise<IssuedCertificate> {
    const { resume: orderToResume, onPlaced, signal = new AbortController().signal } = options
    const job = { ...options, names, solver, signal }
    try {
      const resumedCertificate =
        orderToResume === undefined ? undefined : await this.resumeOrder(orderToResume, job)
      if (resumedCertificate !== undefined) return resumedCertificate
      const { location, json } = await this.placeOrder(job)
      const url = requireValid(location, 'order URL')
      parseHttpsUrl(url)
      const placedOrder = { url, key: generatePrivateKey() }
      await onPlaced?.(placedOrder)
      return await this.completeOrder(requireValid(parseOrder(json), 'order'), placedOrder, job)
    } catch (error) {
      signal.throwIfAborted()
      throw error
    }
  }

  /**
   * Fetches the suggested renewal window for the chain's leaf certificate. Returns undefined if the
   * CA does not support ARI.
   */
  async fetchRenewalInfo(
    chain: string,
    signal: AbortSignal = new AbortController().signal,
  ): Promise<RenewalInfo | undefined> {
    const { renewalInfo: renewalInfoUrl } = await this.account.getDirectory(signal)
    const id = getAriCertificateId(chain)
    if (renewalInfoUrl === undefined || id === undefined) return undefined
    const response = await this.account.get(`${renewalInfoUrl.replace(/\/$/, '')}/${id}`, signal)
    const { json } = response
    const window = parseWindow(parseRenewal(json)?.suggestedWindow)
    const [startMs, endMs] = [Date.parse(window?.start ?? ''), Date.parse(window?.end ?? '')]
    requireValid(startMs < endMs || undefined, 'renewal window')
    const explanationUrl = isObject(json) ? parsePageUrl(json['explanationURL']) : undefined
    // The default polling interval and its bounds come from RFC 9773 §4.3.2 and §4.3.3.
    const requestedDelayMs = response.retryAfterMs || 6 * HOUR_MS
    const retryAfterMs = Math.min(Math.max(requestedDelayMs, 60_000), 24 * HOUR_MS)
    return { startMs, endMs, explanationUrl, retryAfterMs }
  }

  /**
   * Revokes the chain's leaf certificate (RFC 8555 §7.6). Also succeeds if it is already revoked.
   * `key` is the certificate's private key, and `reason` is a code from RFC 5280 §5.3.1. Never
   * creates an account.
   *
   * The request is signed with the account key where possible, because Let's Encrypt treats a
   * request signed with the certificate's key as proof of key compromise, regardless of the stated
   * reason.
   */
  async revoke(chain: string, key: string, reason: number, signal: AbortSignal): Promise<void> {
    const { account } = this
    const url = requireValid((await account.getDirectory(signal)).revokeCert, 'URL for revocations')
    const certificate = new X509Certificate(chain).raw.toString('base64url')
    // RFC 5280 §5.3.1 recommends omitting the reason code instead of sending `unspecified`.
    const payload = { certificate, ...(reason !== 0 && { reason }) }
    try {
      if (reason !== KEY_COMPROMISE && (await this.postIfPermitted(url, payload, signal))) return
      await account.postWithKey({ url, key }, payload, signal)
    } catch (error) {
      if (!hasType(error, 'alreadyRevoked')) throw error
    }
  }

  /**
   * Sends a request as the account. Returns false if the account does not exist, is deactivated or
   * revoked, or is not authorized.
   */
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

  /** Places a new order. Identifies the certificate being replaced if the CA supports that. */
  private async placeOrder(job: OrderJob): Promise<AcmeResponse> {
    const { names, replaces: chain, profile = '', signal } = job
    const {
      newOrder: newOrderUrl,
      renewalInfo: renewalInfoUrl,
      meta,
    } = await this.account.getDirectory(signal)
    if (profile !== '') checkProfile(profile, meta?.['profiles'])
    const identifiers = names.map((value) => ({ type: 'dns', value }))
    const order = { identifiers, ...(profile !== '' && { profile }) }
    const replacesCertificateId = chain === undefined ? undefined : getAriCertificateId(chain)
    if (replacesCertificateId !== undefined && renewalInfoUrl !== undefined) {
      try {
        return await this.account.post(
          newOrderUrl,
          { ...order, replaces: replacesCertificateId },
          signal,
        )
      } catch (error) {
        // Retry without `replaces`. The old certificate may already have been replaced, or may
        // belong to another account or CA. Only "already replaced" has a dedicated error type; some
        // CAs report the other cases with status 500.
        if (!isPermanent(error, 500)) throw error
      }
    }
    return this.account.post(newOrderUrl, order, signal)
  }

  /**
   * Resumes an earlier order. Returns undefined if a new order is needed because the earlier one is
   * unknown or cannot continue, or because its certificate cannot be downloaded or used.
   */
  private async resumeOrder(
    placedOrder: PlacedOrder,
    job: OrderJob,
  ): Promise<IssuedCertificate | undefined> {
    let order: Order
    try {
      const { json } = await this.account.post(placedOrder.url, undefined, job.signal)
      order = requireValid(parseOrder(json), 'order')
    } catch (error) {
      if (isPermanent(error)) return undefined
      throw error
    }
    if (!isResumable(order, job)) return undefined
    try {
      return await this.completeOrder(order, placedOrder, job)
    } catch (error) {
      const isCertificateUnusable = error instanceof AcmeError && error.code === 'certificate'
      if (order.status === 'valid' && isCertificateUnusable) return undefined
      throw error
    }
  }

  /** Drives an order from its current state to an issued certificate (RFC 8555 §7.4). */
  private async completeOrder(
    initialOrder: Order,
    placedOrder: PlacedOrder,
    job: OrderJob,
  ): Promise<IssuedCertificate> {
    const { account } = this
    const { names, signal } = job
    const resource = { url: placedOrder.url, resourceName: 'order', parse: parseOrder, signal }
    let order = initialOrder
    let lastResponse: AcmeResponse | undefined
    if (order.status === 'pending') {
      await authorize(account, order.authorizations.map(String), job)
      order = await poll(account, {
        ...resource,
        shouldContinue: ({ status }) => status === 'pending',
      })
    }
    if (order.status === 'ready') {
      const csr = createCsr(names, placedOrder.key).toString('base64url')
      lastResponse = await account.post(order.finalize, { csr }, signal)
      order = requireValid(parseOrder(lastResponse.json), 'order')
    }
    if (isIssuing(order))
      order = await poll(account, {
        ...resource,
        shouldContinue: isIssuing,
        initialResponse: lastResponse,
      })
    if (isIssuing(order) || order.status === 'pending') {
      throw new AcmeError(
        'timeout',
        `timed out waiting for the CA: the order is still ${order.status}`,
      )
    }
    if (order.status !== 'valid') throw toAcmeError('the order failed', parseFailure(order)?.error)
    return this.download(requireValid(order.certificate, 'certificate URL'), placedOrder.key, job)
  }

  /**
   * Downloads the preferred chain if the CA offers it (RFC 8555 §7.4.2), or else the default chain.
   */
  private async download(url: string, key: string, job: OrderJob): Promise<IssuedCertificate> {
    const { names, preferredChain = '', signal } = job
    const { text, alternates: alternateUrls } = await this.account
      .post(url, undefined, signal)
      .catch((cause: unknown) => {
        if (!isPermanent(cause)) throw cause
        throw new AcmeError('certificate', 'the issued certificate cannot be downloaded', { cause })
      })
    const defaultCertificate = parseIssuedCertificate(text, { names, key })
    if (preferredChain === '' || getRootNames(defaultCertificate.chain).includes(preferredChain))
      return defaultCertificate
    for (const alternateUrl of alternateUrls.slice(0, ALTERNATE_CHAINS_MAX)) {
      try {
        const response = await this.account.post(new URL(alternateUrl, url).href, undefined, signal)
        const alternateCertificate = parseIssuedCertificate(response.text, { names, key })
        if (getRootNames(alternateCertificate.chain).includes(preferredChain))
          return alternateCertificate
      } catch {
        // Skip an alternate chain that cannot be downloaded or parsed. The default chain is still
        // usable.
        signal.throwIfAborted()
      }
    }
    return defaultCertificate
  }
}

function isIssuing({ status }: Order): boolean {
  return status === 'ready' || status === 'processing'
}

/**
 * Whether an order can be resumed. A certificate outlives its order, so `expires` is ignored for a
 * valid order.
 */
function isResumable({ status, expires = '' }: Order, { onlyIfFinalized }: OrderJob): boolean {
  if (status === 'valid') return true
  if (Date.parse(expires) < Date.now()) return false
  if (status === 'processing') return true
  return onlyIfFinalized !== true && (status === 'pending' || status === 'ready')
}

/**
 * Throws if the CA does not offer the profile. A CA without profile support would silently ignore
 * it and issue a different kind of certificate.
 */
function checkProfile(profile: string, offeredProfiles: unknown): void {
  const names = isObject(offeredProfiles) ? Object.keys(offeredProfiles) : []
  if (names.includes(profile)) return
  const availableProfiles = sanitizeLine(names.join(', ')) || 'none'
  throw new AcmeError(
    'response',
    `the CA does not offer the profile ${profile}; available profiles: ${availableProfiles}`,
  )
}

import type { Logger } from '../../log/logger.ts'
import { Backoff } from '#std/backoff.ts'
import { describeError } from '#std/errors.ts'
import { type IssuerLocation, type FetchedKeySet, readIssuerKeys } from './issuer-keys.ts'
import type { IssuerMetadata } from './issuer-metadata.ts'
import { parseJwks, readDocument, withoutShortKeys } from './jwks-document.ts'
import { findMatchingKeys, type KeySource, type RefreshOutcome } from './key-source.ts'
import {
  describeTooShort,
  HMAC_BYTES_MIN,
  isSecretShorterThan,
  type VerificationKey,
} from './verification-key.ts'

export interface JwksOptions {
  readonly url: URL
  /**
   * Set for a third-party issuer's key set. `url` may then point to its metadata, and secret keys
   * are skipped.
   */
  readonly issuer?: IssuerLocation
  readonly cacheTtlMs: number
  /** HMAC keys shorter than this are skipped. */
  readonly minKeyBytes?: number
  /** Timeout for each load attempt. */
  readonly timeoutMs: number
  readonly logger: Logger
  /** Called after every attempt to load the key set. */
  readonly onLoad: (succeeded: boolean) => void
  /** Minimum interval between refreshes triggered by unknown key ids from the same client IP. */
  readonly refreshIntervalMs?: number
}

const CLIENT_REFRESH_INTERVAL_MS = 5_000

/** Minimum interval between refreshes triggered by unknown key ids, across all clients. */
const GLOBAL_REFRESH_INTERVAL_MS = 1_000

/** Backoff for retrying a failed load. */
const RETRY_BACKOFF = { minMs: 1_000, maxMs: 60_000, jitter: 0.1 }

/**
 * Jitter for the refresh interval, so that nodes started together do not refresh at the same time.
 */
const JITTER = 0.1

/** The status of a key set. The URL omits the userinfo and query, which may contain secrets. */
export interface KeySetStatus {
  readonly url: string
  readonly keys: number
  readonly loaded: boolean
}

/**
 * A key set (JWKS) loaded from a URL. It is refreshed in the background before its TTL expires, and
 * immediately when a token has an unknown key id. If a load fails, the previous keys stay in use.
 */
export class JwksKeys implements KeySource {
  private readonly options: JwksOptions
  private readonly backoff = new Backoff(RETRY_BACKOFF, Math.random)
  keys: readonly VerificationKey[] = []
  metadata: IssuerMetadata | undefined
  private text: string | undefined
  private pendingLoad: Promise<boolean> | undefined
  private lastLoadSucceeded = false
  private lastRefreshMs = Number.NEGATIVE_INFINITY
  /** Maps each rate-limited client IP to the time when it last triggered a refresh. */
  private readonly refreshTimesByClient = new Map<string, number>()
  private timer: NodeJS.Timeout | undefined
  private isClosed = false
  version = 0

  constructor(options: JwksOptions) {
    this.options = options
  }

  /**
   * Performs the first load. Rejects if the key set is a missing file. An unreachable server is
   * retried in the background.
   */
  async start(): Promise<void> {
    const { url } = this.options
    const succeeded = await this.load()
    if (!succeeded && url.protocol === 'file:')
      throw new Error(`the key set ${this.redactedUrl} is unusable`)
  }

  close(): void {
    this.isClosed = true
    clearTimeout(this.timer)
  }

  /** Returns the key set's URL, its number of usable keys, and whether the last load succeeded. */
  status(): KeySetStatus {
    return { url: this.redactedUrl, keys: this.keys.length, loaded: this.lastLoadSucceeded }
  }

  findCandidates(id: string | undefined, algorithm: string): readonly VerificationKey[] {
    return findMatchingKeys(this.keys, id, algorithm)
  }

  async refresh(address: string): Promise<RefreshOutcome> {
    const { refreshIntervalMs = CLIENT_REFRESH_INTERVAL_MS } = this.options
    if (this.pendingLoad === undefined) {
      const nowMs = performance.now()
      this.pruneRefreshTimes(nowMs - refreshIntervalMs)
      if (this.refreshTimesByClient.has(address))
        return this.lastLoadSucceeded ? 'paused' : 'failed'
      // Rate limit refreshes across all clients too. This interval is short, so that one client's
      // unknown key ids cannot delay the discovery of a new key for other clients.
      const intervalMs = Math.min(GLOBAL_REFRESH_INTERVAL_MS, refreshIntervalMs)
      if (nowMs - this.lastRefreshMs < intervalMs) return 'paused'
      this.lastRefreshMs = nowMs
      this.refreshTimesByClient.set(address, nowMs)
    }
    return (await this.load()) ? 'looked' : 'failed'
  }

  /** Loads the key set now, regardless of its age. Resolves with whether the load succeeded. */
  async load(): Promise<boolean> {
    this.pendingLoad ??= this.tryLoad().finally(() => {
      this.pendingLoad = undefined
    })
    return this.pendingLoad
  }

  /** Like `load`, but does not join a load in progress, which may have read the previous file. */
  async reload(): Promise<boolean> {
    await this.pendingLoad
    return this.load()
  }

  /** The URL without userinfo and query, which may contain secrets. */
  private get redactedUrl(): string {
    const { protocol, host, pathname } = this.options.url
    return `${protocol}//${host}${pathname}`
  }

  /** Removes refresh times up to `cutoffMs`. Relies on the map being in chronological order. */
  private pruneRefreshTimes(cutoffMs: number): void {
    for (const [address, refreshedAtMs] of this.refreshTimesByClient) {
      if (refreshedAtMs > cutoffMs) return
      this.refreshTimesByClient.delete(address)
    }
  }

  private async tryLoad(): Promise<boolean> {
    const { onLoad } = this.options
    clearTimeout(this.timer)
    try {
      const { text, metadata } = await this.read()
      this.updateKeys(text)
      this.metadata = metadata
      this.lastLoadSucceeded = true
    } catch (error) {
      this.lastLoadSucceeded = false
      this.warn(describeError(error))
    }
    onLoad(this.lastLoadSucceeded)
    this.scheduleRefresh()
    return this.lastLoadSucceeded
  }

  private async read(): Promise<FetchedKeySet> {
    const { url, issuer, timeoutMs } = this.options
    return issuer ? readIssuerKeys(issuer, timeoutMs) : { text: await readDocument(url, timeoutMs) }
  }

  private updateKeys(text: string): void {
    if (text === this.text) return
    const { keys, unusableReasons } = parseJwks(text, this.options.issuer !== undefined)
    this.keys = this.dropShortKeys(keys)
    this.text = text
    this.version += 1
    const logFields = { url: this.redactedUrl, keys: this.keys.length }
    this.options.logger.info('key set loaded', logFields)
    if (keys.length === 0)
      this.options.logger.warn('key set is empty: no token is valid', logFields)
    if (unusableReasons.length > 0) {
      const warningFields = { url: logFields.url, skipped: unusableReasons.join('; ') }
      this.options.logger.warn('key set has keys that cannot be used', warningFields)
    }
  }

  private dropShortKeys(keys: readonly VerificationKey[]): readonly VerificationKey[] {
    const { minKeyBytes = 0, logger } = this.options
    const keptKeys = withoutShortKeys(keys, minKeyBytes)
    if (keys.some((key) => isSecretShorterThan(key, HMAC_BYTES_MIN))) {
      const text =
        `an HMAC key in the key set ${describeTooShort(HMAC_BYTES_MIN)} ` +
        'and can be brute-forced'
      logger.warn(text, { url: this.redactedUrl, used: keptKeys.length === keys.length })
    }
    return keptKeys
  }

  private warn(reason: string): void {
    const logFields = { url: this.redactedUrl, reason, 'keys-kept': this.keys.length }
    this.options.logger.warn('key set not loaded', logFields)
  }

  private scheduleRefresh(): void {
    if (this.isClosed) return
    const { cacheTtlMs } = this.options
    const delayMs = this.lastLoadSucceeded
      ? cacheTtlMs * (1 - JITTER * Math.random())
      : Math.min(this.backoff.nextMs(), cacheTtlMs)
    if (this.lastLoadSucceeded) this.backoff.reset()
    this.timer = setTimeout(() => void this.load(), delayMs).unref()
  }
}

import { createPublicKey, type KeyObject, sign } from 'node:crypto'
import { AGENT_NAME_RULE, isAgentName, buildSignedMessage } from '#core/protocol/enrollment.ts'
import { identifyError } from '#core/protocol/error-strings.ts'
import { createKeepAliveAgent } from '#io/net/outbound/http-request.ts'
import { Backoff, REFUSED_AGENT_BACKOFF } from '#std/backoff.ts'
import { shapeValidator } from '#std/shape.ts'
import type { ConnectTarget } from '../connect/connect.ts'
import { hasServerCode } from '../connect/connect-error.ts'
import type { Enrollment } from '../connect/connect-options.ts'
import { PikoError } from '../connect/piko-error.ts'
import { buildEnrollmentUrl } from '../connect/piko-url.ts'
import { loadOrCreateKey, saveName, saveReceipt, loadName, loadReceipt } from './state-dir.ts'
import { sendEnrollmentRequest } from './enrollment-request.ts'
import { defaultAgentName, getMachineId } from './machine.ts'

export interface EnrolledAgentOptions extends Omit<ConnectTarget, 'token' | 'tenantId'> {
  readonly url: string
  readonly stateDir: string
  /** The agent's name. If empty, uses the stored name, or the host name on first enrollment. */
  readonly name: string
  /** Returns the join key, or '' if there is none. Called for each request. */
  readonly joinKey: () => string
  readonly signal?: AbortSignal | undefined
  /** Receives a node's warning about the join key. Repeats are suppressed. */
  readonly onWarning?: (message: string) => void
  /** Read-only mode for `piko doctor`: writes no files, and sends no receipt or machine ID. */
  readonly isProbe?: boolean
}

/**
 * A token is cached for this fraction of its lifetime. Nodes request a new token after 40% of the
 * lifetime.
 */
const TOKEN_CACHE_LIFETIME_FRACTION = 1 / 3
/** A token that expires sooner than this is not renewed on a tunnel, which takes longer. */
const PREFETCH_REMAINING_MIN_MS = 1_500
/** How long a failure other than a refusal is cached. */
const FAILURE_CACHE_MS = 1_000

/**
 * Matches a plausible join key. Rejects the random data that `shred` leaves in a join key file,
 * which may be too large for a request.
 */
const JOIN_KEY = /^.{1,1024}$/

const parseChallenge = shapeValidator({ challenge: 'text' })
const parseToken = shapeValidator({
  token: 'text',
  expires_in: 'integer',
  receipt: 'object?',
  warning: 'text?',
})

interface CachedToken {
  readonly token: string
  readonly lifetimeMs: number
  /** Returns the fraction of the token's lifetime that has elapsed. */
  readonly elapsedFraction: () => number
}

/**
 * Holds an enrolled agent's key pair and the token that all of its listeners share. Failures are
 * shared too: however often listeners ask, a refused agent contacts a node only after its backoff.
 */
export class EnrolledAgent {
  readonly enrollment: Enrollment = Object.assign(async () => this.getToken(), {
    renewed: async () => this.getFreshToken(),
    prefetch: async (send: (body?: object) => Promise<unknown>) => this.prefetch(send),
    refused: (reason: PikoError) => this.onRejected(reason),
  })
  private readonly options: EnrolledAgentOptions
  private readonly url: URL
  private name: string
  private readonly key: KeyObject
  private readonly machineId: string
  private cachedToken: CachedToken | undefined
  private pendingFetch: Promise<string> | undefined
  private readonly refusalBackoff = new Backoff(REFUSED_AGENT_BACKOFF, Math.random)
  private failure: { readonly error: unknown; readonly joinKey: string | undefined } | undefined
  private retryAtMs = 0
  private lastWarning: string | undefined

  /** Loads or generates the key pair. Throws a PikoError. */
  constructor(options: EnrolledAgentOptions) {
    this.options = options
    this.url = buildEnrollmentUrl(options.url)
    this.name = options.name || (loadName(options.stateDir) ?? defaultAgentName())
    if (!isAgentName(this.name)) {
      const text = `name: ${JSON.stringify(this.name)} is invalid; it must have ${AGENT_NAME_RULE}`
      throw new PikoError('invalid-option', text)
    }
    this.key = loadOrCreateKey(options.stateDir, this.joinKey !== undefined)
    this.machineId = options.isProbe === true ? '' : getMachineId(options.stateDir)
  }

  /** The token most recently given to listeners, or '' if there is none. */
  get lastToken(): string {
    return this.cachedToken?.token ?? ''
  }

  /** The time for which the last failure is still cached. */
  get retryInMs(): number {
    return Math.max(0, this.retryAtMs - performance.now())
  }

  private get joinKey(): string | undefined {
    return JOIN_KEY.exec(this.options.joinKey())?.[0]
  }

  private async getFreshToken(): Promise<string> {
    if (
      this.cachedToken !== undefined &&
      this.cachedToken.elapsedFraction() < TOKEN_CACHE_LIFETIME_FRACTION
    )
      return this.cachedToken.token
    const { failure } = this
    if (failure && this.retryInMs > 0 && failure.joinKey === this.joinKey) throw failure.error
    return (this.pendingFetch ??= this.fetchToken())
  }

  private async getToken(): Promise<string> {
    return this.getFreshToken().catch((error: unknown) => {
      const { cachedToken } = this
      const isTransient = error instanceof PikoError && error.retryable
      if (isTransient && cachedToken !== undefined && cachedToken.elapsedFraction() < 1)
        return cachedToken.token
      throw error
    })
  }

  private onRejected(error: PikoError): boolean {
    if (error.status !== 401 || hasServerCode(error, 'endpoint-not-permitted')) return false
    this.cachedToken = undefined
    return true
  }

  /** Does not use `pendingFetch`, because a silent tunnel must not delay its own replacement. */
  private async prefetch(send: (body?: object) => Promise<unknown>): Promise<void> {
    if (this.cachedToken === undefined) return
    const { elapsedFraction, lifetimeMs } = this.cachedToken
    if (elapsedFraction() < TOKEN_CACHE_LIFETIME_FRACTION) return
    if ((1 - elapsedFraction()) * lifetimeMs < PREFETCH_REMAINING_MIN_MS) return
    const challenge = parseChallenge(await send())?.challenge
    if (challenge === undefined) return
    const getAgeMs = startStopwatch()
    const response = parseToken(await send(this.signChallenge(challenge)))
    if (response !== undefined) this.storeToken(response, getAgeMs)
  }

  private async fetchToken(): Promise<string> {
    const { joinKey } = this
    try {
      return await this.runEnrollment().catch(async (error: unknown) =>
        this.retryWithEnrolledName(error),
      )
    } catch (error) {
      this.failure = { error, joinKey }
      this.retryAtMs = Math.max(this.retryAtMs, performance.now() + FAILURE_CACHE_MS)
      throw error
    } finally {
      this.pendingFetch = undefined
    }
  }

  /**
   * Retries with the name that the key pair is already enrolled under, if the node reports a
   * different one. This happens if the host was renamed before the name was stored. An explicitly
   * configured name is never overridden.
   */
  private async retryWithEnrolledName(error: unknown): Promise<string> {
    if (!hasServerCode(error, 'enrolled-under-other-name')) throw error
    const name = identifyError(error.message).subject ?? ''
    if (!isAgentName(name)) throw error
    if (this.options.name !== '') {
      const hint = `use that name, omit the name, or use another state directory for ${this.name}`
      throw new PikoError(error.code, `${error.message}; ${hint}`, { status: error.status })
    }
    this.name = name
    return this.runEnrollment()
  }

  private async runEnrollment(): Promise<string> {
    const { tls, proxyUrl, connectTimeoutMs, signal, stateDir, isProbe = false } = this.options
    const target = {
      url: this.url,
      tls: tls?.(),
      proxyUrl,
      timeoutMs: connectTimeoutMs,
      signal,
      connections: createKeepAliveAgent(),
      onRefused: () => void (this.retryAtMs = performance.now() + this.refusalBackoff.nextMs()),
    }
    try {
      const { challenge } = await sendEnrollmentRequest({ ...target, parse: parseChallenge })
      const body = {
        ...this.signChallenge(challenge),
        join_key: this.joinKey,
        platform: `${process.platform}-${process.arch}`,
        receipt: isProbe ? undefined : loadReceipt(stateDir),
      }
      const getAgeMs = startStopwatch()
      const response = await sendEnrollmentRequest({ ...target, body, parse: parseToken })
      this.storeToken(response, getAgeMs)
      const { warning } = response
      if (warning !== undefined && warning !== this.lastWarning) this.options.onWarning?.(warning)
      this.lastWarning = warning
      return response.token
    } finally {
      target.connections.destroy()
    }
  }

  private signChallenge(challenge: string): object {
    const { name, key, machineId } = this
    const proof = { challenge, name, machine: machineId }
    const publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' }).subarray(-32)
    return {
      ...proof,
      public_key: publicKey.toString('base64url'),
      signature: sign(null, Buffer.from(buildSignedMessage(proof)), key).toString('base64url'),
    }
  }

  private storeToken(
    { token, expires_in: lifetimeSeconds, receipt }: NonNullable<ReturnType<typeof parseToken>>,
    getAgeMs: () => number,
  ): void {
    const { stateDir, isProbe = false } = this.options
    if (!isProbe) {
      saveName(stateDir, this.name)
      if (receipt !== undefined) saveReceipt(stateDir, receipt)
    }
    const lifetimeMs = lifetimeSeconds * 1_000
    this.cachedToken = { token, lifetimeMs, elapsedFraction: () => getAgeMs() / lifetimeMs }
    this.refusalBackoff.reset()
    this.retryAtMs = 0
  }
}

/** Uses both clocks: the monotonic clock stops during sleep, and the wall clock can be set back. */
function startStopwatch(): () => number {
  const [monotonicMs, wallClockMs] = [performance.now(), Date.now()]
  return () => Math.max(performance.now() - monotonicMs, Date.now() - wallClockMs)
}

import { ABORT_REASONS } from '#core/resume/abort-reason.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { ResumeRefusal, Searcher } from '#io/mux/resume/listener-searches.ts'
import {
  CANCEL_BINDING,
  type ConnectionRef,
  type ResumeAttempt,
} from '#io/mux/resume/path-request.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { BoundedMap, BoundedSet } from '#std/bounded-map.ts'
import { clientNetwork } from '#std/client-network.ts'
import { bucketDebtMs, chargeBucket } from '#std/token-bucket.ts'
import type { Calls } from '../../cluster/rpc/call.ts'
import type { AccessCheck } from '../../ingress/access/access-check.ts'
import type { Takeover } from '../../ingress/access/access-control.ts'
import type { OpenConnections } from '../../ingress/access/open-connections.ts'
import type { ExceededLimits } from '../../ingress/limits/exceeded-limits.ts'
import type { FoundPath } from '../../base/upstreams/race-paths.ts'
import { CLOSE_PATH_CALL, type OpenPaths } from './open-paths.ts'
import { buildBindings, buildRequestBinding, hashClient } from './resume-binding.ts'
import type { ResumableRoute, Resumption } from './resumption.ts'

export interface ClientResumesOptions {
  readonly resumption: Resumption
  readonly openPaths: OpenPaths
  readonly nodeId: string
  readonly calls: Calls
  readonly openConnections: Pick<OpenConnections, 'watch'>
  readonly exceededLimits: Pick<ExceededLimits, 'record'>
}

type AuthorizedCaller = Pick<AccessCheck, 'clientAddress' | 'request' | 'routeKey'>

/**
 * The access of a connection that has lost its path. A resume or the resume timeout ends any state.
 *
 * - `authorized`: the client may resume with its token.
 * - `reauthenticating`: its key was removed, and it has a grace period to show another token.
 * - `cancelling`: the node asks the agent to end the connection.
 */
type AccessState = 'authorized' | 'reauthenticating' | 'cancelling'
type AccessEvent = 'denied' | 'keyRemoved' | 'graceExpired'

const TRANSITIONS: Record<AccessState, Partial<Record<AccessEvent, AccessState>>> = {
  authorized: { denied: 'cancelling', keyRemoved: 'reauthenticating' },
  reauthenticating: { denied: 'cancelling', graceExpired: 'cancelling' },
  cancelling: {},
}

interface DetachedConnection {
  readonly check: AccessCheck
  readonly connection: ConnectionRef
  /** The agent's endpoint, which cannot be looked up once a network service is deleted. */
  readonly endpoint: RouteKey
  /** Aborted by `forget`. */
  readonly signal: AbortSignal
  readonly forget: () => void
  state: AccessState
}

/** The burst lets a caller resume all the connections that an agent keeps for it. */
export const RESUME_RATE = { perSecond: 100, burst: 1_000 } as const
/** Limits each of the tables below. */
const ENTRIES_MAX = 10_000
const CANCEL_TIMEOUT_MS = 3_000
/**
 * How long a client whose key was removed has to resume with another token. Its connection carries
 * no data meanwhile. The time covers an attempt that times out and its retry, on a busy machine.
 */
const RESUME_GRACE_MS = 10_000
const RESUME_GRACE_POLL_MS = 250

const DISABLED: ResumeRefusal = { refused: 'unavailable', reason: 'stream.resume is off' }
const RATE_LIMITED: ResumeRefusal = { refused: 'unavailable', reason: 'too many resumes' }
const TARGET_CHANGED: ResumeRefusal = {
  refused: 'denied',
  reason: ABORT_REASONS['target-changed'].text,
}

/**
 * Serves clients that support resuming, such as `piko forward`: finds their paths, and cancels
 * a detached connection at its agent once the connection has lost its access.
 */
export class ClientResumes {
  readonly openPaths: OpenPaths
  private readonly options: ClientResumesOptions
  private readonly rateBuckets = new BoundedMap<string, number>(ENTRIES_MAX)
  /** When each caller last showed valid credentials in a resume. See `toCallerKey`. */
  private readonly authorizedAtMs = new BoundedMap<string, number>(ENTRIES_MAX)
  /** Maps the secret of each connection that lost its path here to the function that forgets it. */
  private readonly detached = new Map<string, () => void>()
  /** The secrets of detached connections whose network service has changed. */
  private readonly retargeted = new BoundedSet<string>(ENTRIES_MAX)

  constructor(options: ClientResumesOptions) {
    this.options = options
    this.openPaths = options.openPaths
  }

  /** Called before quotas are checked. Claims the connection's old path, if it is open here. */
  onAuthorized(check: AccessCheck, connection: ConnectionRef): Takeover | undefined {
    this.authorizedAtMs.set(toCallerKey(check), performance.now())
    return this.openPaths.claim(connection, check)
  }

  /**
   * Frees the slot of a resume that exceeded its tenant's quota, if another worker holds the old
   * path. That worker has more connections, so the client's retries would never reach it.
   */
  onQuotaExceeded(caller: AuthorizedCaller, { secret }: ConnectionRef): void {
    if (!this.takeToken(caller.clientAddress, toCallerKey(caller))) return
    const { calls, nodeId } = this.options
    const key = { secret, binding: buildRequestBinding(caller) }
    // If the call fails, the client's next attempt repeats it.
    calls.call(nodeId, CLOSE_PATH_CALL, key).catch(() => {})
  }

  /**
   * Whether a resume's invalid token should not count towards a ban. A client that has missed a key
   * rotation shows its old token once for each open connection.
   */
  excuseBadToken(clientIp: string): boolean {
    return this.takeToken(clientIp, `${clientNetwork(clientIp)} bad tokens`)
  }

  /** Opens a new path for a resume that access control has admitted. */
  async findPath(
    { routeKey, clientIp, rate }: ResumableRoute,
    check: AccessCheck,
    { attempt, signal }: { readonly attempt: ResumeAttempt; readonly signal: AbortSignal },
  ): Promise<FoundPath | ResumeRefusal> {
    const { router, resumes, timeoutMs } = this.options.resumption
    if (timeoutMs === 0) return DISABLED
    if (this.retargeted.has(attempt.secret)) return TARGET_CHANGED
    if (router.isServed(routeKey) && !this.takeToken(clientIp, toCallerKey(check)))
      return RATE_LIMITED
    const find = async (binding: string): Promise<FoundPath | ResumeRefusal> =>
      router.findPath(routeKey, { request: { ...attempt, binding }, clientIp, rate, signal })
    const { request, destination } = buildBindings(check)
    let result = await find(destination ?? request)
    // A 1.2.x node opens unbound connections while a peer has not announced itself.
    if (destination !== undefined && isDenied(result)) result = await find(request)
    if (isDenied(result)) this.onDenied(routeKey, clientIp, attempt)
    if ('refused' in result) return result
    resumes.inc()
    this.detached.get(attempt.secret)?.()
    return result
  }

  /**
   * Tells the agent that a resume was denied, after which the client gives up. The client may be
   * unauthenticated, so there is only one attempt.
   */
  onDenied(routeKey: RouteKey, clientIp: string, connection: ConnectionRef): void {
    const network = this.options.resumption.findNetwork(routeKey)
    if (!this.options.resumption.router.isServed(network)) return
    if (!this.takeToken(clientIp, `${clientNetwork(clientIp)} cancellations`)) return
    void this.cancel(network, clientIp, connection, AbortSignal.timeout(CANCEL_TIMEOUT_MS))
  }

  /** Watches the access of a connection that has lost its path, for as long as it could resume. */
  onDetached(check: AccessCheck, connection: ConnectionRef): void {
    const { resumption, openConnections } = this.options
    const { secret } = connection
    this.detached.get(secret)?.()
    // A connection whose key was removed needs its deadline even if the table is full.
    const isKeyRemoved = check.request.grant?.keyLease?.isWithdrawn === true
    if (this.detached.size >= ENTRIES_MAX && !isKeyRemoved) return
    const controller = new AbortController()
    const forget = (): void => {
      clearTimeout(timer)
      stopWatching()
      controller.abort()
      this.detached.delete(secret)
    }
    const detached: DetachedConnection = {
      check,
      connection,
      endpoint: resumption.findNetwork(check.routeKey),
      signal: controller.signal,
      forget,
      state: 'authorized',
    }
    const stopWatching = openConnections.watch({
      check,
      onDenied: ({ abortReason }) => {
        if (abortReason === 'target-changed') this.retargeted.add(secret)
        this.advance(detached, 'denied')
      },
      onKeyRemoved: () => this.advance(detached, 'keyRemoved'),
    })
    const timer = setTimeout(forget, resumption.timeoutMs).unref()
    this.detached.set(secret, forget)
  }

  /** Makes sure that an abort by the client or this node reaches the agent. */
  onAbortSent(check: AccessCheck, { address, secret }: ConnectionRef, resetCode: number): void {
    const { resumption } = this.options
    const { binding = '' } = resumption.buildBoundOffer(check) ?? {}
    const [endpoint, clientIp] = [resumption.findNetwork(check.routeKey), check.clientAddress]
    resumption.abortRetries.add({ endpoint, address, secret, binding, clientIp, resetCode })
  }

  private advance(detached: DetachedConnection, event: AccessEvent): void {
    const next = TRANSITIONS[detached.state][event]
    if (next === undefined) return
    detached.state = next
    if (next === 'reauthenticating') void this.runGracePeriod(detached)
    else this.cancelWithRetries(detached)
  }

  private cancelWithRetries(detached: DetachedConnection): void {
    const { resumption } = this.options
    const { check, connection, endpoint, signal, forget } = detached
    const searcher: Searcher = {
      isSearching: true,
      attempt: async (attemptSignal) =>
        this.cancel(endpoint, check.clientAddress, connection, attemptSignal),
      onProbeFailed: ({ isGone }) => (isGone ? forget() : undefined),
    }
    void resumption.searches.run({ endpoint, address: connection.address }, searcher, signal)
  }

  /**
   * Waits until the client has had time to resume, here or at another node. The time
   * restarts while the agent is offline, and while the caller is resuming its other connections.
   */
  private async runGracePeriod(detached: DetachedConnection): Promise<void> {
    const { check, endpoint, signal } = detached
    const { resumption } = this.options
    const caller = toCallerKey(check)
    for (let sinceMs = performance.now(); performance.now() - sinceMs < RESUME_GRACE_MS;) {
      await SYSTEM_TIMERS.wait(RESUME_GRACE_POLL_MS)
      if (signal.aborted) return
      sinceMs = resumption.router.isServed(endpoint)
        ? Math.max(sinceMs, this.authorizedAtMs.get(caller) ?? 0)
        : performance.now()
    }
    this.advance(detached, 'graceExpired')
  }

  /** An agent that receives the cancellation responds with a denial. */
  private async cancel(
    routeKey: RouteKey,
    clientIp: string,
    { address, secret }: ConnectionRef,
    signal: AbortSignal,
  ): Promise<ResumeRefusal | undefined> {
    const request = { address, secret, attempt: 0, binding: CANCEL_BINDING }
    const { router } = this.options.resumption
    const result = await router.findPath(routeKey, { request, clientIp, signal })
    if ('refused' in result) return result
    result.stream.reset()
    return undefined
  }

  private takeToken(clientIp: string, key: string): boolean {
    const [nowMs, bucket] = [performance.now(), this.rateBuckets.get(key)]
    const costMs = 1_000 / RESUME_RATE.perSecond
    if (bucketDebtMs(bucket, nowMs) >= RESUME_RATE.burst * costMs) {
      this.options.exceededLimits.record('resumes', clientIp)
      return false
    }
    this.rateBuckets.set(key, chargeBucket(bucket, costMs, nowMs))
    return true
  }
}

/** Identifies one caller of one endpoint at one IP address. */
function toCallerKey({ clientAddress, request, routeKey }: AuthorizedCaller): string {
  return `${clientNetwork(clientAddress)} ${hashClient(clientAddress, request)} ${routeKey}`
}

function isDenied(result: FoundPath | ResumeRefusal): boolean {
  return 'refused' in result && result.refused === 'denied'
}

import type { Logger } from '#io/log/logger.ts'
import { formatDuration } from '#std/duration.ts'
import { CodedError, describeError, toError } from '#std/errors.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import { resolveJoinAddress } from './host-network.ts'
import { LocalAddresses, type GossipAddresses } from './local-addresses.ts'
import { Readiness, type SyncResult, type StartupDecision } from './readiness.ts'
import type { ClusterConfig } from './settings.ts'

/**
 * The delay before retrying a sync with a node that responded but whose state has not arrived yet.
 */
const PENDING_SYNC_RETRY_DELAY_MS = 50
/** The delay before retrying a sync with an address that is silent or has another secret. */
const NO_RESPONSE_RETRY_MS = 1_000
/** The delay before a node that is waiting to join first logs its progress. */
const FIRST_LOG_DELAY_MS = 1_000
/** The interval between further progress logs while waiting to join. */
const LOG_INTERVAL_MS = 10_000
/** How often a starting node rechecks an ID conflict. */
const ID_CONFLICT_CHECK_INTERVAL_MS = 200

const SECRET_REMEDY =
  'give all nodes the same cluster.secret; to change the secret, rotate it with ' +
  'cluster.previous_secrets, or restart all nodes together'
/** By default, a headless Service lists only ready pods, so the first pod cannot find itself. */
const UNRESOLVED_REMEDY =
  'check the hostnames in cluster.join; on Kubernetes, set publishNotReadyAddresses: true on ' +
  'the headless Service'

/** Thrown if no join address responded, another node holds this node's ID, or a peer is too old. */
export class JoinError extends CodedError<'join'> {
  override readonly name = 'JoinError'
}

interface ClusterJoinOptions {
  readonly config: Pick<ClusterConfig, 'join' | 'joinTimeoutMs' | 'abortIfJoinFails'>
  readonly needsRecords: boolean
  readonly addresses: GossipAddresses
  /** Starts gossiping with these addresses. They never include the local node's address. */
  readonly contactPeers: (addresses: readonly string[], nowMs: number) => void
  /** Syncs state from the node at an address (see `InitialSync.syncFrom`). */
  readonly syncFrom: (address: string) => Promise<SyncResult>
  /** Returns an error message while another live node holds this node's ID. */
  readonly getIdConflict: () => string | undefined
  /** Returns an error message while a peer is refused, because its release is too old. */
  readonly findRefusal: () => string | undefined
  readonly timers: Timers
  readonly logger: Logger
}

/**
 * Joins a starting node to its cluster. It resolves the join addresses whenever gossip asks, syncs
 * from them, and reports the results to Readiness, which decides when the node may serve.
 *
 *     idle ──▶ waiting ──▶ done
 *                 └──▶ unsynced ──▶ done
 *
 * A node is *unsynced* if the join timeout expired before it received the cluster's state. It then
 * serves with the state it has, which may be missing revocations, and keeps retrying until it has
 * caught up.
 */
export class ClusterJoin {
  private readonly options: ClusterJoinOptions
  private readonly localAddresses: LocalAddresses
  private readonly readiness: Readiness
  /** The addresses with a sync attempt in progress, or in the retry delay after one. */
  private readonly syncingAddresses = new Set<string>()
  private state: 'idle' | 'waiting' | 'unsynced' | 'done' | 'cancelled' = 'idle'
  /** Settles the promise returned by `wait`. Set only while that promise is pending. */
  private resolveJoinWait: ((outcome: StartupDecision['kind'] | JoinError) => void) | undefined
  private cancelTimer: (() => void) | undefined
  private nextLogAtMs = 0

  constructor(options: ClusterJoinOptions) {
    const { config, addresses, needsRecords } = options
    this.options = options
    this.localAddresses = new LocalAddresses(addresses)
    this.readiness = new Readiness({ ...config, needsRecords }, options.timers.nowMs())
  }

  get isUnsynced(): boolean {
    return this.state === 'unsynced'
  }

  /**
   * Whether the cluster may contain undiscovered nodes. True if this node is unsynced, or if its
   * join list has never led to a peer.
   */
  get mayHaveUnknownNodes(): boolean {
    return this.isUnsynced || (this.options.config.join.length > 0 && this.readiness.mustFindPeer)
  }

  /**
   * Whether the node has the cluster's state, or may be the cluster's first node. A node whose join
   * list leads only to other addresses is not the first, even if they all refuse connections.
   */
  get hasJoined(): boolean {
    const { mustFindPeer } = this.readiness
    return this.state === 'done' && !(mustFindPeer && this.remoteAddresses.length > 0)
  }

  /** Whether the node is still fetching the cluster's state. */
  get isSyncing(): boolean {
    return this.state === 'waiting' || this.isUnsynced
  }

  /** Whether startup is blocked, because the peers reject this node's cluster secret. */
  get isRejected(): boolean {
    return this.state === 'waiting' && this.readiness.isRejected
  }

  /** Whether startup has finished, with or without the cluster's state. */
  get hasFinished(): boolean {
    return this.state === 'done' || this.isUnsynced
  }

  /** The addresses that the join list currently resolves to, except the local node's. */
  get remoteAddresses(): string[] {
    return this.readiness.remoteJoinAddresses
  }

  getProblems(): ProblemDetails[] {
    const peers = this.readiness.rejectingAddresses.join(', ')
    if (this.state !== 'waiting' || peers === '') return []
    const text = `not ready, because this node's cluster secret differs from that of ${peers}`
    return [{ code: 'secret-mismatch', text, remedy: SECRET_REMEDY }]
  }

  /**
   * Resolves when the node may serve. With `abortIfJoinFails`, rejects with a JoinError at the join
   * timeout if another node still holds this node's ID or if a required peer was not found.
   * Always rejects if an outdated peer is running and no supported peer is serving.
   */
  async wait(): Promise<void> {
    this.state = 'waiting'
    this.nextLogAtMs = this.options.timers.nowMs() + FIRST_LOG_DELAY_MS
    const outcome = await new Promise<StartupDecision['kind'] | JoinError>((resolve) => {
      this.resolveJoinWait = resolve
      this.evaluate()
    })
    this.state = outcome === 'unsynced' ? 'unsynced' : 'done'
    if (outcome instanceof JoinError) throw outcome
  }

  /** Records that gossip discovered a peer at this address. */
  recordPeer(address: string): void {
    if (this.state === 'done' && this.readiness.hasFoundPeer) return
    this.readiness.recordPeer(address)
    this.evaluate()
  }

  /** Records that a datagram sent to this address looped back to the local node. */
  recordLoopback(address: string): void {
    this.readiness.recordResult(address, 'own')
    this.evaluate()
  }

  /** Cancels the join. A pending `wait` never settles, so startup does not continue. */
  cancel(): void {
    this.state = 'cancelled'
    this.resolveJoinWait = undefined
    this.cancelTimer?.()
  }

  /**
   * Resolves a join address and contacts the resulting addresses, except the local node's own.
   * Gossip keeps calling this after startup, which is how a long partition heals.
   */
  resolveAndContact(joinAddress: string): void {
    const { addresses, logger } = this.options
    resolveJoinAddress(joinAddress, addresses.advertised.port).then(
      (resolvedAddresses) => this.handleResolved(joinAddress, resolvedAddresses),
      (error: unknown) => {
        logger.debug('failed to resolve join address', {
          joinAddress,
          reason: describeError(error),
        })
        this.readiness.recordLookupFailure(joinAddress, toError(error), this.options.timers.nowMs())
        this.evaluate()
      },
    )
  }

  private handleResolved(joinAddress: string, addresses: readonly HostPort[]): void {
    const { localAddresses, readiness } = this
    const nowMs = this.options.timers.nowMs()
    const resolvedAddresses = localAddresses
      .selectUsable(addresses)
      .map(formatHostPort)
      .map((address) => ({ address, isLocal: localAddresses.includes(address) }))
    readiness.recordLookup(joinAddress, resolvedAddresses, nowMs)
    const remoteAddresses = resolvedAddresses
      .filter(({ isLocal }) => !isLocal)
      .map(({ address }) => address)
    this.options.contactPeers(remoteAddresses, nowMs)
    this.evaluate()
  }

  /**
   * Re-evaluates the join after new information: leaves the waiting or unsynced state if possible,
   * and starts any sync attempts that are due.
   */
  private evaluate(): void {
    const { timers, logger } = this.options
    const { readiness } = this
    if (this.state === 'cancelled') return
    this.checkJoinOutcome()
    if (
      this.isUnsynced &&
      !readiness.isRejected &&
      readiness.decide(timers.nowMs()).kind !== 'unsynced'
    ) {
      this.state = 'done'
      logger.info('caught up with the cluster')
    }
    if (!this.isSyncing) return
    for (const address of readiness.addressesToSync) {
      if (!this.syncingAddresses.has(address)) void this.syncFrom(address)
    }
  }

  private async syncFrom(address: string): Promise<void> {
    this.syncingAddresses.add(address)
    const result = await this.options.syncFrom(address)
    this.readiness.recordResult(address, result)
    this.evaluate()
    const retry = (): void => {
      this.syncingAddresses.delete(address)
      this.evaluate()
    }
    this.options.timers.after(
      result === 'silent' || result === 'outdated' || result.startsWith('secret-')
        ? NO_RESPONSE_RETRY_MS
        : PENDING_SYNC_RETRY_DELAY_MS,
      retry,
    )
  }

  /** Settles `wait` if the outcome is known, and otherwise schedules the next check. */
  private checkJoinOutcome(): void {
    if (this.resolveJoinWait === undefined) return
    this.cancelTimer?.()
    const { config, getIdConflict, timers } = this.options
    const nowMs = timers.nowMs()
    // An ID conflict is not logged here, because IdConflicts already logs it.
    const conflict = getIdConflict()
    if (conflict !== undefined) {
      const shouldAbort = config.abortIfJoinFails && nowMs >= this.readiness.deadlineMs
      return shouldAbort
        ? this.finish(new JoinError('join', conflict))
        : this.checkAfter(ID_CONFLICT_CHECK_INTERVAL_MS)
    }
    const verdict = this.readiness.decide(nowMs)
    // A stale machine must not keep the nodes of a running cluster from restarting.
    const refusal = verdict.kind === 'synced' ? undefined : this.options.findRefusal()
    if (refusal !== undefined && (verdict.kind !== 'wait' || this.readiness.hasOnlyOutdatedPeers))
      return this.finish(new JoinError('join', `cluster: ${refusal}`))
    if (verdict.kind === 'wait') return this.waitUntil(verdict.untilMs, nowMs)
    if (verdict.kind === 'fail') return this.finish(this.createTimeoutError())
    this.logStart(verdict.kind, nowMs)
    this.finish(verdict.kind)
  }

  private finish(outcome: StartupDecision['kind'] | JoinError): void {
    this.resolveJoinWait?.(outcome)
    this.resolveJoinWait = undefined
  }

  private waitUntil(untilMs: number, nowMs: number): void {
    if (nowMs >= this.nextLogAtMs) {
      this.logWaiting(nowMs)
      this.nextLogAtMs = nowMs + LOG_INTERVAL_MS
    }
    // Add 1 ms, because timers can fire up to a millisecond early.
    this.checkAfter(Math.min(untilMs, this.nextLogAtMs) - nowMs + 1)
  }

  private checkAfter(delayMs: number): void {
    this.cancelTimer = this.options.timers.after(delayMs, () => this.checkJoinOutcome())
  }

  private logWaiting(nowMs: number): void {
    const { logger } = this.options
    const logFields = this.getProgressFields(nowMs)
    if (this.isRejected) {
      logger.error('not ready: the cluster secret differs from that of the other nodes', {
        ...logFields,
        remedy: SECRET_REMEDY,
      })
      return
    }
    logger.info('waiting for the nodes to join', {
      ...logFields,
      'gives-up-in': formatDuration(Math.round(this.readiness.deadlineMs - nowMs)),
      ...(this.readiness.isUnresolved && { remedy: UNRESOLVED_REMEDY }),
    })
  }

  private logStart(verdict: StartupDecision['kind'], nowMs: number): void {
    const { logger } = this.options
    const { isAlone, hasFoundPeer } = this.readiness
    const logFields = this.getProgressFields(nowMs)
    if (verdict === 'unsynced') {
      logger.warn(
        'starting without the state of the cluster; revoked tokens may be admitted',
        logFields,
      )
    } else if (isAlone) logger.info('no other nodes found yet; retrying', logFields)
    else if (!hasFoundPeer) logger.warn('failed to join the cluster; retrying', logFields)
  }

  private getProgressFields(nowMs: number): Record<string, string> {
    return { tried: this.readiness.formatResults(), waited: this.readiness.formatElapsed(nowMs) }
  }

  private createTimeoutError(): JoinError {
    const timeout = formatDuration(this.options.config.joinTimeoutMs)
    const outcome = this.isRejected ? 'accepted this node' : 'responded'
    const remedy = this.readiness.isUnresolved
      ? UNRESOLVED_REMEDY
      : 'check the addresses and cluster.secret, or set cluster.abort_if_join_fails to false'
    return new JoinError(
      'join',
      `cluster: no node in cluster.join ${outcome} within ${timeout}: ` +
        `${this.readiness.formatResults()}; ${remedy}`,
    )
  }
}

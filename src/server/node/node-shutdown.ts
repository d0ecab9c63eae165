import type { Logger } from '#io/log/logger.ts'
import { FINAL_DRAIN_MS, type StopOptions } from '#io/net/loop/serving-drain.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { formatDuration } from '#std/duration.ts'
import type { ServerConfig } from '../settings.ts'
import type { ShutdownOptions } from './workers/drain-steps.ts'
import { waitForAcceptQueues, waitForBalancers } from './balancer-wait.ts'
import type { PrimaryComponents } from './primary-components.ts'

/** How many gossip intervals a node allows for learning that its peers are stopping too. */
const GOSSIP_WAIT_INTERVALS = 5
/** How long the last node of a restarting cluster waits for a peer to come back. */
const PEER_RESTART_WAIT_MS = 5_000
/** A node joins the cluster shortly before it is ready, and load balancers notice that later. */
const PEER_READY_WAIT_MS = 1_000

export interface NodeShutdownOptions extends StopOptions {
  readonly config: ServerConfig
  readonly logger: Logger
}

/**
 * Ends a stopping node's traffic. The node hands its clients and listeners over to an active peer.
 * A peer that is itself draining is no replacement, so without an active one the node keeps serving
 * until it exits (see ServingDrain). If all nodes restart, the one with the lowest ID exits last.
 *
 *     active peer ──▶ handOver ───────────────────────────▶ closeAfterHandOver
 *                        │ no active peer is left                ▲
 *                        ▼                                       │ a peer became active: handOver
 *     otherwise ────▶ serve until the existing work is done ─────┴─▶ runFinalDrain
 */
export class NodeShutdown {
  private readonly components: PrimaryComponents
  private readonly options: NodeShutdownOptions
  private readonly graceDeadlineMs: number
  private deadlineMs: number
  private graceTimer: NodeJS.Timeout | undefined
  private abortTimer: NodeJS.Timeout | undefined
  private featuresShutdown: Promise<void> | undefined
  private isDone = false

  constructor(components: PrimaryComponents, options: NodeShutdownOptions) {
    this.components = components
    this.options = options
    this.graceDeadlineMs = performance.now() + options.config.gracePeriodMs
    this.deadlineMs = this.graceDeadlineMs
  }

  /** Resolves when nothing is in flight, at most FINAL_DRAIN_MS after the grace period. */
  async run(): Promise<void> {
    const { table, traffic, admin } = this.components
    this.graceTimer = setTimeout(() => this.logGracePeriodExpired(), this.remainingMs)
    const shouldExitLast =
      this.options.isRestartExpected === true && table.hasLowestNodeId && table.endpointCount > 0
    if (table.hasPeers) this.announceShutdown()
    if (table.hasActivePeers) {
      if (await this.handOver()) return this.closeAfterHandOver()
      this.options.logger.info('no other node can take over; serving until the exit')
      // Gossip still shows this node as draining, so that no peer relies on it.
      traffic.stopDraining()
      admin.markReady()
    }
    await this.waitForExistingWork()
    if (shouldExitLast) await this.waitForRestartedPeer()
    this.deadlineMs = Math.max(this.deadlineMs, performance.now() + this.finalDrainMs)
    if (table.hasActivePeers && (await this.handOver())) return this.closeAfterHandOver()
    return this.runFinalDrain()
  }

  private get remainingMs(): number {
    return Math.max(0, this.deadlineMs - performance.now())
  }

  private get finalDrainMs(): number {
    return Math.min(FINAL_DRAIN_MS, this.options.config.gracePeriodMs)
  }

  private announceShutdown(): void {
    const { features, rebalancer, membership } = this.components
    this.featuresShutdown ??= features.beginShutdown()
    rebalancer.stop()
    membership.announceDraining()
  }

  /** Fails readiness, so that load balancers stop routing here, and clients reconnect. */
  private startDraining(): void {
    this.components.admin.markDraining()
    this.components.traffic.startDraining()
    this.announceShutdown()
  }

  /** Sends clients and listeners elsewhere. Resolves with false once no peer can take them. */
  private async handOver(): Promise<boolean> {
    const { table, traffic, limits } = this.components
    this.startDraining()
    // Start moving the agents that support make-before-break now, because a container may be killed
    // ten seconds after the stop signal.
    traffic.migrateListeners(this.getShutdownOptions(true))
    const delayMaxMs = this.remainingMs / 2
    const gossipWaitMs = GOSSIP_WAIT_INTERVALS * this.options.config.cluster.gossip.intervalMs
    // Keep serving normally until load balancers have noticed that the node is not ready.
    const delays = Promise.all([
      this.waitShutdownDelay(delayMaxMs),
      SYSTEM_TIMERS.wait(Math.min(gossipWaitMs, delayMaxMs)),
    ]).then(async () => waitForAcceptQueues(this.remainingMs / 2, () => limits.acceptedCount))
    await Promise.race([delays, this.waitForPeers('none active')])
    return table.hasActivePeers
  }

  /** Closes the proxy port, and drains the tunnels while in-flight requests finish. */
  private async closeAfterHandOver(): Promise<void> {
    const { traffic, savedRoutes } = this.components
    this.abortWithin(this.remainingMs)
    void this.waitForPeers('none active').then(async () => this.closeIdleConnections())
    await Promise.all([
      savedRoutes.close(),
      traffic.finishRequests(),
      traffic.drainTunnels(this.getShutdownOptions(true)),
    ])
    await this.close()
  }

  /** Lets a node whose proxy port has closed exit sooner, since clients wait for its restart. */
  private async closeIdleConnections(): Promise<void> {
    if (!this.isDone) await this.waitForExistingWork()
    if (this.isDone) return
    const { traffic } = this.components
    traffic.startFinalDrain()
    this.abortWithin(Math.min(this.finalDrainMs, this.remainingMs))
    // Stop waiting for the listeners to find another node.
    traffic.migrateListeners(this.getShutdownOptions(false))
  }

  private async runFinalDrain(): Promise<void> {
    const { traffic, savedRoutes } = this.components
    await savedRoutes.close()
    traffic.startFinalDrain()
    this.abortWithin(this.finalDrainMs)
    this.startDraining()
    // Finish the requests first, because they need the tunnels.
    await traffic.finishRequests()
    await traffic.drainTunnels(this.getShutdownOptions(false))
    await this.close()
  }

  private async close(): Promise<void> {
    // Wait for the features' shutdown hooks, which remove this node from the quorum, while peers
    // can still reach it by RPC.
    await this.featuresShutdown
    await this.components.traffic.close()
    await this.components.redirectServer?.close()
    this.isDone = true
    clearTimeout(this.graceTimer)
    clearTimeout(this.abortTimer)
  }

  private abortWithin(withinMs: number): void {
    this.deadlineMs = performance.now() + withinMs
    clearTimeout(this.abortTimer)
    this.abortTimer = setTimeout(() => {
      // Timers for the same instant can fire in either order, and the counts are lost on abort.
      if (this.deadlineMs >= this.graceDeadlineMs) this.logGracePeriodExpired()
      this.components.traffic.abort()
    }, withinMs)
  }

  /** Logs at most once. */
  private logGracePeriodExpired(): void {
    if (this.graceTimer === undefined) return
    clearTimeout(this.graceTimer)
    this.graceTimer = undefined
    const { load } = this.components.traffic
    this.options.logger.warn('grace period is over; cutting what is still in flight', { ...load })
  }

  private getShutdownOptions(hasOthers: boolean): ShutdownOptions {
    return { hasOthers, withinMs: this.remainingMs }
  }

  private async waitForExistingWork(): Promise<void> {
    const limits = {
      gracePeriodMs: this.remainingMs,
      shouldCloseIdle: this.options.shouldCloseIdle ?? false,
    }
    await this.components.traffic.waitForExistingWork(limits)
  }

  /** Keeps the cluster available while the other nodes restart. */
  private async waitForRestartedPeer(): Promise<void> {
    const { table } = this.components
    const waitMs = Math.round(Math.min(PEER_RESTART_WAIT_MS, this.remainingMs))
    if (table.hasActivePeers || waitMs === 0) return
    this.options.logger.info('still serving until another node has restarted', {
      'at-most': formatDuration(waitMs),
    })
    await Promise.race([SYSTEM_TIMERS.wait(waitMs), this.waitForPeers('some active')])
    if (!table.hasActivePeers) return
    await SYSTEM_TIMERS.wait(Math.min(PEER_READY_WAIT_MS, this.remainingMs))
  }

  private async waitForPeers(state: 'some active' | 'none active'): Promise<void> {
    const { table } = this.components
    await new Promise<void>((resolve) => {
      const check = (): void => {
        if (table.hasActivePeers === (state === 'some active')) resolve()
      }
      table.watch({ nodeChanged: check, nodeRemoved: check })
    })
  }

  /** Waits until load balancers have had time to notice that the node is shutting down. */
  private async waitShutdownDelay(delayMaxMs: number): Promise<void> {
    const { config, logger } = this.options
    const delayMs = Math.min(config.shutdown.delayMs, Math.round(delayMaxMs))
    if (delayMs === 0) return
    logger.info('still serving until load balancers notice the shutdown', {
      'at-most': formatDuration(delayMs),
    })
    await waitForBalancers(delayMs, () => this.components.limits.lastUsedMs)
  }
}

import { setTimeout as wait } from 'node:timers/promises'
import {
  FINAL_DRAIN_MS,
  type InFlightWork,
  ServingDrain,
  type StopOptions,
} from '#io/net/loop/serving-drain.ts'
import { TunnelSignal } from '#core/protocol/tunnel-signal.ts'
import type { Session } from '#core/yamux/session.ts'
import type { AgentListener, ListenerSet } from './listener-set.ts'

export interface ListenerShutdownOptions extends StopOptions {
  readonly gracePeriodMs: number
  /** The number of the agent's processes. Each has its own tunnels. */
  readonly processCount: number
  readonly onGracePeriodExpired: () => void
}

/** The listeners of one endpoint. */
type ListenerGroup = readonly AgentListener[]

const REPLACEMENT_POLL_INTERVAL_MS = 1_000
/** Shorter, because requests are waiting if the replacement has gone. */
const OFFLINE_POLL_INTERVAL_MS = 250
const RECONNECT_POLL_INTERVAL_MS = 50

/**
 * Shuts down an agent's listeners. If another agent serves the endpoint, its listeners stop
 * accepting requests and drain. Otherwise they serve until the agent exits (see ServingDrain).
 *
 *     serving ── replacement found ──▶ draining ── endpoint offline ──▶ serving again
 *        └─────────────────────────────────┴──────────▶ exit ◀───────────────┘
 *
 * The replacement may itself be stopping, or may crash. A listener that has had to reconnect does
 * not drain early again, since two stopping agents would keep handing over to each other.
 */
export class ListenerShutdown {
  private readonly listeners: ListenerSet
  private readonly options: ListenerShutdownOptions
  /** The endpoints without a replacement. */
  private readonly servingEndpoints = new Map<ListenerGroup, ServingDrain>()
  private readonly replacedListeners = new Set<AgentListener>()
  /** The listeners that accept no more requests, each with the promise of its `drain`. */
  private readonly drains = new Map<AgentListener, Promise<void>>()
  private hasGracePeriodExpired = false

  constructor(listeners: ListenerSet, options: ListenerShutdownOptions) {
    this.listeners = listeners
    this.options = options
    for (const group of listeners.groupByEndpoint())
      this.servingEndpoints.set(group, new ServingDrain(() => listWork(group)))
  }

  /** Resolves when nothing is in flight, at most FINAL_DRAIN_MS after the grace period. */
  async run(): Promise<void> {
    const { removedListeners } = this.listeners
    for (const listener of removedListeners) this.replacedListeners.add(listener)
    const removedDrained = Promise.all(removedListeners.map(async (listener) => listener.drain()))
    const graceTimer = setTimeout(() => this.onGracePeriodExpired(), this.options.gracePeriodMs)
    const endpoints = [...this.servingEndpoints]
    // An idle agent exits at once, without asking the nodes about replacements.
    const isBusy =
      this.listeners.exchangeCount > 0 || endpoints.some(([group]) => listWork(group).length > 0)
    if (isBusy) await Promise.all(endpoints.map(async (entry) => this.keepServing(...entry)))
    await removedDrained
    clearTimeout(graceTimer)
    await this.runFinalDrain()
  }

  /** Makes listeners refuse new requests. Resolves when their in-flight requests are done. */
  async stopAccepting(listeners: readonly AgentListener[]): Promise<void> {
    const accepting = listeners.filter((listener) => !this.drains.has(listener))
    // Signal before GoAway, so that the nodes are holding requests when the endpoint goes offline.
    if (this.options.isRestartExpected === true)
      for (const session of getSessions(accepting)) session.sendSignal(TunnelSignal.restarting)
    for (const listener of accepting) this.drains.set(listener, listener.drain())
    await Promise.all(listeners.map(async (listener) => this.drains.get(listener)))
  }

  /** Serves an endpoint until its existing work is done, or drains it if it has a replacement. */
  private async keepServing(group: ListenerGroup, drain: ServingDrain): Promise<void> {
    const { gracePeriodMs, shouldCloseIdle = false, shouldRefuseNew = false } = this.options
    for (const listener of group) listener.prepareShutdown()
    for (const session of getSessions(group)) session.closeWhenUnresponsive()
    const workDone = drain.waitForExistingWork({ gracePeriodMs, shouldCloseIdle })
    if (shouldRefuseNew) void this.stopAccepting(group)
    else if (await this.waitForReplacement(group, workDone)) {
      this.servingEndpoints.delete(group)
      if (await this.handOver(group)) return
      this.servingEndpoints.set(group, drain)
      await this.reconnect(group)
    }
    await workDone
  }

  /** Resolves with false if the existing work is done first. */
  private async waitForReplacement(group: ListenerGroup, work: Promise<void>): Promise<boolean> {
    const workDone = work.then(() => true)
    while (!(await this.hasReplacement(group))) {
      const nextPoll = wait(REPLACEMENT_POLL_INTERVAL_MS, false, { ref: false })
      if (await Promise.race([workDone, nextPoll])) return false
    }
    return !this.hasGracePeriodExpired
  }

  /**
   * Whether the endpoint has more tunnels than this agent opened. If the node does not say,
   * a replacement is assumed, because the final drain could abort requests that a replica would
   * have served.
   */
  private async hasReplacement(group: ListenerGroup): Promise<boolean> {
    const upstreamCount = await group[0]?.tunnels.countUpstreams()
    const ownCount = getSessions(group).filter(({ hasSentGoAway }) => !hasSentGoAway).length
    return upstreamCount === undefined || upstreamCount > ownCount * this.options.processCount
  }

  /** Drains an endpoint's listeners. Resolves with false if the endpoint goes offline first. */
  private async handOver(group: ListenerGroup): Promise<boolean> {
    for (const listener of group) this.replacedListeners.add(listener)
    const drained = this.stopAccepting(group).then(() => 'drained' as const)
    for (;;) {
      const isOffline = await Promise.race([drained, isEndpointOffline(group)])
      if (isOffline === 'drained') return true
      if (isOffline && !this.hasGracePeriodExpired) break
      await Promise.race([drained, wait(OFFLINE_POLL_INTERVAL_MS, undefined, { ref: false })])
    }
    for (const listener of group) this.replacedListeners.delete(listener)
    return false
  }

  /** Opens new tunnels and waits briefly for them, because the restart signal needs one. */
  private async reconnect(group: ListenerGroup): Promise<void> {
    const { removedListeners } = this.listeners
    const listeners = group.filter((listener) => !removedListeners.includes(listener))
    for (const listener of listeners) {
      this.drains.delete(listener)
      listener.tunnels.start()
    }
    const deadlineMs = performance.now() + FINAL_DRAIN_MS
    const mayWait = (): boolean => performance.now() < deadlineMs && !this.hasGracePeriodExpired
    while (mayWait() && listeners.some(({ tunnels }) => !tunnels.isConnected))
      await wait(RECONNECT_POLL_INTERVAL_MS)
  }

  private onGracePeriodExpired(): void {
    this.hasGracePeriodExpired = true
    this.options.onGracePeriodExpired()
    for (const listener of this.replacedListeners) listener.close()
  }

  private async runFinalDrain(): Promise<void> {
    const drained = this.stopAccepting([...this.servingEndpoints.keys()].flat())
    for (const drain of this.servingEndpoints.values()) drain.startFinalDrain()
    const timeoutMs = Math.min(FINAL_DRAIN_MS, this.options.gracePeriodMs)
    const timer = setTimeout(() => this.listeners.close(), timeoutMs)
    await drained
    clearTimeout(timer)
  }
}

/** Whether a node reports that no tunnel serves the endpoint of these draining listeners. */
async function isEndpointOffline(group: ListenerGroup): Promise<boolean> {
  const counts = await Promise.all(group.map(async ({ tunnels }) => tunnels.countWhileDraining()))
  return counts.includes(0)
}

function getSessions(listeners: readonly AgentListener[]): Session[] {
  return listeners.flatMap(({ tunnels }) => tunnels.getSessions())
}

function listWork(listeners: readonly AgentListener[]): InFlightWork[] {
  return listeners.flatMap(({ tunnels }) => tunnels.listWork())
}

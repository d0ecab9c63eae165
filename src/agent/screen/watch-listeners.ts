import { setTimeout as wait } from 'node:timers/promises'
import { isNotListening } from '#io/net/socket/dial-failure.ts'
import type { EndpointStatus } from '#core/protocol/node-queries.ts'
import { fetchEndpointStatus, fetchLoginInfo, type QueryTarget } from '#sdk/connect/node-queries.ts'
import type { ActiveListener } from '../listener-set.ts'
import { getListenerState, type ListenerState } from './listener-state.ts'
import { isLocalUrl } from './local-node.ts'

interface WatchedAgent {
  readonly activeListeners: readonly ActiveListener[]
  readonly nodeTarget: QueryTarget
  readonly isShuttingDown: boolean
}

/** Listeners beyond this number are neither shown nor polled. */
const WATCHED_LISTENERS_MAX = 20

const TICK_MS = 100
/** How long the first state waits for listeners to connect. */
const FIRST_STATE_WAIT_MS = 5_000
const PROBE_INTERVAL_MS = 500
const STATUS_INTERVAL_MS = 5_000
const PENDING_STATUS_INTERVAL_MS = 1_000

/** Yields the state of an agent's listeners several times a second, until it shuts down. */
export async function* watchListeners(agent: WatchedAgent): AsyncGenerator<ListenerState[]> {
  const pollers = new WeakMap<ActiveListener['listener'], ListenerPoller>()
  let deadlineMs = 0
  while (!agent.isShuttingDown) {
    const current = agent.activeListeners.slice(0, WATCHED_LISTENERS_MAX).map((active) => {
      if (!pollers.has(active.listener)) deadlineMs = performance.now() + FIRST_STATE_WAIT_MS
      const poller = pollers.get(active.listener) ?? new ListenerPoller(active, agent.nodeTarget)
      pollers.set(active.listener, poller)
      poller.poll()
      return poller
    })
    if (current.every(({ isSettled }) => isSettled) || performance.now() > deadlineMs)
      yield current.map((poller) => poller.getState())
    await wait(TICK_MS)
  }
}

/** Returns the URL of the node's proxy port, if the node reports it. */
export async function fetchProxyUrl(target: QueryTarget): Promise<string | undefined> {
  const info = await fetchLoginInfo(target)
  if (info?.proxy_url !== undefined || info?.proxy_port === undefined) return info?.proxy_url
  const { protocol, hostname } = new URL(target.url)
  // A remote plaintext port may be behind a load balancer that terminates TLS.
  const isPlaintext = info.proxy_tls === false && isLocalUrl(target.url)
  const scheme = info.proxy_tls === true ? 'https:' : isPlaintext ? 'http:' : protocol
  return `${scheme.replace(/^ws/, 'http')}//${hostname}:${info.proxy_port}`
}

/** Polls the node for one endpoint's status, and the service until it accepts connections. */
class ListenerPoller {
  private readonly active: ActiveListener
  private readonly target: QueryTarget
  private status: EndpointStatus | undefined
  private proxyUrl: string | undefined
  private hasQueried = false
  private isQuerying = false
  private nextQueryMs = 0
  private nextProbeMs = 0

  constructor(active: ActiveListener, target: QueryTarget) {
    this.active = active
    this.target = target
  }

  /** Whether the first connection attempt and the first status query have an outcome. */
  get isSettled(): boolean {
    const { isConnected, lastError } = this.active.listener.tunnels
    return this.hasQueried || (!isConnected && lastError !== undefined)
  }

  getState(): ListenerState {
    const { status, proxyUrl } = this
    return getListenerState(this.active, { status, proxyUrl, connectUrl: this.target.url })
  }

  poll(): void {
    const { tunnels, service, hints, webSocketCheck } = this.active.listener
    hints?.probe()
    const nowMs = performance.now()
    void webSocketCheck?.probe(nowMs)
    // Frequent probes of a closed port are harmless. Other failures keep the normal check interval.
    const mayProbe = service?.checkError === undefined || isNotListening(service.checkError)
    if (mayProbe && nowMs >= this.nextProbeMs) {
      this.nextProbeMs = nowMs + PROBE_INTERVAL_MS
      service?.probe()
    }
    if (!tunnels.isConnected) this.nextQueryMs = 0
    else if (!this.isQuerying && nowMs >= this.nextQueryMs) void this.queryNode()
  }

  private async queryNode(): Promise<void> {
    this.isQuerying = true
    let intervalMs = STATUS_INTERVAL_MS
    try {
      const status = await fetchEndpointStatus(this.target, this.active.endpointId)
      // A load balancer's 404 does not outdate a node's response.
      this.status = status ?? this.status
      if (status?.certificate === 'pending') intervalMs = PENDING_STATUS_INTERVAL_MS
      if (this.status === undefined) intervalMs = Number.POSITIVE_INFINITY
      else if (this.status.url === undefined) this.proxyUrl ??= await fetchProxyUrl(this.target)
    } catch {
      // Keep the last status. If the node is unreachable, the tunnel reports that.
    }
    this.nextQueryMs = performance.now() + intervalMs
    this.hasQueried = true
    this.isQuerying = false
  }
}

import type { IncomingHttpHeaders } from 'node:http'
import { NO_FEATURES, type Features, type NodeFeature } from '../../protocol/features.ts'
import { OTHER_NODES_FIELD } from '../../protocol/header-fields.ts'
import { MuxConnection } from '../../mux/mux-connection.ts'
import { describeError } from '../../std/errors.ts'
import { RepeatFilter } from '../../std/repeat-filter.ts'
import {
  DEFAULT_SESSION_CONFIG,
  OUTAGE_TIMEOUT_MS,
  WATCHFUL_KEEP_ALIVE,
} from '../../yamux/config.ts'
import type { YamuxError } from '../../yamux/errors.ts'
import type { WebSocketTransport } from '../../websocket/transport.ts'
import { isEnrollment } from '../connect/authorization-fields.ts'
import { connect } from '../connect/connect.ts'
import { connectError, isExpiredToken } from '../connect/connect-error.ts'
import { DialFields } from './dial-fields.ts'
import { DialQueue, type QueuedDial } from './dial-queue.ts'
import { DisconnectLog } from './disconnect-log.ts'
import { PikoError } from '../connect/piko-error.ts'
import { listenerUrl, shownUrl } from '../connect/piko-url.ts'
import { NO_NODE, readNodeFacts, shownFacts, type NodeFacts } from './node-facts.ts'
import { NodeWait, type NodeWaiter } from './node-wait.ts'
import { Redial } from './redial.ts'
import { retire, RetiredSessions } from './retired-sessions.ts'
import { TokenRenewal } from './token-renewal.ts'
import type { ListenerTunnelOptions, ListenerTunnelHandler } from './listener-tunnel-options.ts'

/**
 * The states of a tunnel:
 *
 *     queued ──dial slot──▶ connecting ──opened──▶ connected ──lost──▶ waiting
 *      ▲                        │  └──failed───────────────────────▶   │
 *      │                        └──refused──▶ closed                   │
 *      └───────────────────────── backoff ─────────────────────────────┘
 *
 * `drain` and `destroy` move to closed from any state. After a GoAway from the server, or when the
 * node stops responding, the tunnel reconnects while the old session finishes its streams.
 */
type TunnelState =
  /** The timer exists only to keep the process alive. */
  | { readonly kind: 'queued'; readonly timer: NodeJS.Timeout }
  | { readonly kind: 'connecting'; readonly abort: AbortController }
  | Connected
  | { readonly kind: 'waiting'; readonly timer: NodeJS.Timeout; readonly hasFailed: boolean }
  | { readonly kind: 'closed' }

interface Connected {
  readonly kind: 'connected'
  readonly conn: MuxConnection
  readonly transport: WebSocketTransport
  readonly openedMs: number
  readonly answer: DialAnswer
}

/** What one dial learned from the response. Keeps its defaults if there was no response. */
interface DialAnswer {
  /** Information about the node that accepted the handshake. */
  facts: NodeFacts
  /** Whether the response came from a node rather than a proxy in front of it. */
  isFromNode: boolean
  /** Whether the listener must try a different node. */
  isSentElsewhere: boolean
  /** The delay requested by Retry-After, or 0. */
  retryAfterMs: number
}

const SESSION_CONFIG = {
  ...DEFAULT_SESSION_CONFIG,
  ...WATCHFUL_KEEP_ALIVE.listener,
  role: 'client',
  acceptStreams: true,
  peerOpensForClients: true,
} as const

const LIMIT_LOG_INTERVAL_MS = 10_000

/** Interval of the no-op timer that keeps the process alive. Any large value works. */
const ALIVE_MS = 3_600_000

/** Maximum extra tunnels kept open to a sibling tunnel's node while searching for another node. */
const HELD_MAX = 12

/**
 * The backoff resets once a tunnel has been open this long. Nodes drain a tunnel before its token
 * expires, which may be after only a second.
 */
const SETTLED_MS = { draining: 250, lost: 1_000 } as const

/** One of a listener's tunnels. Reconnects until it is closed or a node permanently rejects it. */
export class ListenerTunnel implements NodeWaiter, QueuedDial {
  private readonly options: ListenerTunnelOptions
  private readonly handler: ListenerTunnelHandler
  private readonly url: URL
  private readonly redial: Redial
  private readonly nodeWait: NodeWait
  private readonly dials: DialQueue
  private readonly retired = new RetiredSessions()
  private state: TunnelState = { kind: 'closed' }
  private hasConnected = false
  private clusterNodes = 1
  private readonly fields: DialFields
  private readonly log: DisconnectLog
  private limitLog: RepeatFilter | undefined
  private keepsAlive = true

  /** Throws a PikoError if the URL is invalid. */
  constructor(options: ListenerTunnelOptions, handler: ListenerTunnelHandler) {
    this.options = options
    this.handler = handler
    this.url = listenerUrl(options.url, options.endpointId)
    this.fields = new DialFields(options)
    this.redial = new Redial(options.backoff)
    this.nodeWait = options.nodeWait ?? new NodeWait()
    this.dials = options.dials ?? new DialQueue()
    this.log = new DisconnectLog(options.logger, this.about)
  }

  get isConnected(): boolean {
    return this.state.kind === 'connected'
  }

  /** True while backing off after a failed dial. */
  get isFailing(): boolean {
    return this.state.kind === 'waiting' && this.state.hasFailed
  }

  /** The percent-encoded ID of the connected node. Undefined with the Go Piko. */
  get node(): string | undefined {
    return this.state.kind === 'connected' ? this.state.answer.facts.node : undefined
  }

  /** The RTT to the node in milliseconds, or undefined until it has been measured. */
  get rttMs(): number | undefined {
    return this.state.kind === 'connected' ? this.state.conn.session.rttMs : undefined
  }

  /** The number of live nodes in the cluster, as last reported by a node. */
  get nodeCount(): number {
    return this.clusterNodes
  }

  /**
   * The features that the node announced, or none while disconnected. Send a new kind of message
   * only if the node announced its feature (ARCHITECTURE.md, Mixed versions).
   */
  get nodeFeatures(): Features<NodeFeature> {
    return this.state.kind === 'connected' ? this.state.answer.facts.features : NO_FEATURES
  }

  /**
   * Cuts the current backoff short and dials within `withinMs`, because its cause may be gone.
   * After a failed dial, this applies only if `evenAfterFailure` is set.
   */
  hurry(withinMs: number, always: boolean): void {
    const { state } = this
    if (state.kind === 'queued') return this.start()
    if (state.kind !== 'waiting' || (state.hasFailed && !always)) return
    clearTimeout(state.timer)
    this.wait(Math.round(Math.random() * withinMs), state.hasFailed)
  }

  /** At least 1, because a tunnel waits for a new node only if its listener has another tunnel. */
  get siblingCount(): number {
    return Math.max(1, this.siblings.length)
  }

  found(nodeCount: number, withinMs: number): void {
    this.clusterNodes = nodeCount
    this.handler.clusterSized?.()
    this.hurry(withinMs, false)
  }

  reachable(withinMs: number): void {
    this.hurry(withinMs, true)
  }

  /** Lets old sessions finish their streams, while new requests use other tunnels. */
  retireOldSessions(): void {
    this.retired.goAway()
  }

  /** Sets whether the tunnel keeps the process alive, which it does by default. */
  keepAlive(keepsAlive: boolean): void {
    this.keepsAlive = keepsAlive
    if (this.state.kind === 'connected') this.state.transport.keepAlive(keepsAlive)
    if ('timer' in this.state) this.state.timer[keepsAlive ? 'ref' : 'unref']()
  }

  /** Connects, and reconnects until `drain`, `destroy` or a permanent rejection. */
  start(): void {
    this.nodeWait.end(this)
    if (this.state.kind !== 'queued') this.state = { kind: 'queued', timer: this.aliveTimer() }
    this.dials.add(this.url.origin, this, this.siblings.length === 0)
  }

  async dial(): Promise<boolean> {
    if (this.state.kind === 'queued') clearTimeout(this.state.timer)
    const abort = new AbortController()
    this.state = { kind: 'connecting', abort }
    const answer = { facts: NO_NODE, isFromNode: false, isSentElsewhere: false, retryAfterMs: 0 }
    await this.connect(abort.signal, answer)
    return answer.isFromNode || abort.signal.aborted
  }

  /**
   * Stops accepting streams. Open streams continue unless `destroy` is called. Resolves once they
   * are done and the server has closed the tunnel.
   */
  async drain(): Promise<void> {
    if (this.state.kind === 'connected') this.retired.add(this.state.conn)
    this.stop()
    await this.retired.drain()
  }

  /** Closes the tunnel and all its streams immediately. */
  destroy(): void {
    if (this.state.kind === 'connected') this.retired.add(this.state.conn)
    this.stop()
    this.retired.destroy()
  }

  private stop(): void {
    if (this.state.kind === 'queued') this.dials.delete(this.url.origin, this)
    if (this.state.kind === 'connecting') this.state.abort.abort()
    if ('timer' in this.state) clearTimeout(this.state.timer)
    this.nodeWait.end(this)
    this.state = { kind: 'closed' }
  }

  private async connect(signal: AbortSignal, answer: DialAnswer): Promise<void> {
    const { needs } = this.options
    try {
      const transport = await connect(this.url, this.options, {
        signal,
        fields: this.fields.next(this.mayHold ? this.retired.heldCount : undefined),
        answered: (fields) => this.answered(readNodeFacts(fields), answer),
        refused: (fields) => this.refused(fields, answer),
      })
      if (signal.aborted) transport.destroy()
      else if (needs === undefined || answer.facts.features.has(needs))
        this.opened(transport, answer)
      else this.leaveOldNode(transport, answer)
    } catch (error) {
      if (!signal.aborted) this.failed(connectError(error), answer)
    }
  }

  private leaveOldNode(transport: WebSocketTransport, answer: DialAnswer): void {
    transport.destroy()
    const lack = `the node lacks the feature ${this.options.needs}: upgrade it`
    this.retry(new PikoError('unavailable', lack), answer)
  }

  /**
   * Whether to keep an extra tunnel to a sibling's node, to make the load balancer pick another
   * node.
   */
  private get mayHold(): boolean {
    return this.redial.isStuck && this.retired.heldCount < HELD_MAX
  }

  private get siblings(): readonly string[] {
    return this.options.siblings?.() ?? []
  }

  private answered(facts: NodeFacts, answer: DialAnswer): void {
    answer.isFromNode = true
    answer.facts = facts
    this.clusterNodes = facts.clusterNodes
    this.handler.answered?.(facts)
  }

  private refused(fields: IncomingHttpHeaders, answer: DialAnswer): void {
    answer.isFromNode = readNodeFacts(fields).node !== undefined
    answer.retryAfterMs = this.redial.askedMs(fields['retry-after'])
    if (answer.retryAfterMs > 0) this.dials.pauseFurther(this.url.origin, answer.retryAfterMs)
    this.sentElsewhere(fields[OTHER_NODES_FIELD], answer)
  }

  /** Handles a rejection that reports how many other nodes could accept the tunnel. */
  private sentElsewhere(otherNodes: unknown, answer: DialAnswer): void {
    const count = Number(otherNodes)
    if (typeof otherNodes !== 'string' || !Number.isSafeInteger(count)) return
    answer.isSentElsewhere = true
    this.clusterNodes = count + 1
    this.nodeWait.found(this.clusterNodes)
    this.handler.clusterSized?.()
  }

  private gaveUp({ code, message: reason }: YamuxError): void {
    if (code !== 'held-too-much') return
    this.limitLog ??= new RepeatFilter(LIMIT_LOG_INTERVAL_MS)
    if (!this.limitLog.isNew(code, performance.now())) return
    this.options.logger?.warn('limit exceeded', { ...this.about, reason })
  }

  private opened(transport: WebSocketTransport, answer: DialAnswer): void {
    // Every build of this project sends its node ID and supports half-close.
    const halfCloses = answer.facts.node !== undefined
    const { features, renewInMs } = answer.facts
    // One of our nodes that lacks the feature will already have closed an unresponsive tunnel.
    const isKept = !halfCloses || features.has('outlasts-outages')
    const ofNode = {
      outageTimeoutMs: isKept ? (this.options.outageTimeoutMs ?? OUTAGE_TIMEOUT_MS.default) : 0,
      peerReadsReasons: features.has('failure-reasons'),
      peerReadsResetCodes: features.has('reset-codes'),
    }
    const { runtime, windowBytesMax = SESSION_CONFIG.windowBytesMax } = this.options
    const { peerAddress } = transport
    transport.keepAlive(this.keepsAlive)
    let renewal: TokenRenewal | undefined
    const conn: MuxConnection = new MuxConnection(
      transport,
      {
        accepted: (stream) => this.handler.accepted(stream, halfCloses, peerAddress, features),
        peerGoAway: () => this.replace(conn, renewal?.obstacle),
        gaveUp: (error) => this.gaveUp(error),
        silent: (cause) => {
          this.retired.addSilent(conn)
          this.lost(conn, cause)
          this.log.silent(conn.session.streamCount)
        },
        resumed: () => {
          this.log.resumed()
          retire(conn)
        },
        closed: (error) => {
          renewal?.stop()
          this.retired.delete(conn)
          if (conn.session.isSilent) this.log.gaveUp(error)
          else this.lost(conn, error)
        },
      },
      {
        runtime,
        config: { ...SESSION_CONFIG, ...ofNode, windowBytesMax, strain: this.dials.strain },
      },
    )
    if (Number.isFinite(renewInMs)) renewal = new TokenRenewal(conn, this.options)
    renewal?.schedule(renewInMs)
    this.hasConnected = true
    // Report the cluster size here too: behind a least-connections balancer, no dial may be
    // rejected.
    this.nodeWait.found(this.clusterNodes)
    if (this.isDuplicate(answer.facts)) return this.searchOn(conn, answer)
    this.retireOldSessions()
    this.redial.found()
    this.fields.isMoving = false
    this.state = { kind: 'connected', conn, transport, openedMs: performance.now(), answer }
    this.log.reset()
    // Log one info line per listener. Additional tunnels are only of interest for debugging.
    const level = this.siblings.length === 0 ? 'info' : 'debug'
    this.options.logger?.[level]('connected', { ...this.about, ...shownFacts(answer.facts) })
    this.handler.connected()
  }

  /** Returns true if another of the listener's tunnels is connected to this node. */
  private isDuplicate({ node }: NodeFacts): boolean {
    return node !== undefined && this.siblings.includes(node)
  }

  /**
   * Continues the search for another node. If the load balancer keeps picking this node, the
   * session stays open and serves requests, since the extra connection makes it likelier that the
   * balancer picks another. Otherwise the session finishes its streams and closes.
   */
  private searchOn(conn: MuxConnection, answer: DialAnswer): void {
    if (this.mayHold) this.retired.hold(conn)
    else {
      this.retired.add(conn)
      retire(conn)
    }
    answer.isSentElsewhere = true
    this.retry(
      new PikoError('unavailable', 'another tunnel of the listener leads to this node'),
      answer,
    )
  }

  private failed(reason: PikoError, answer: DialAnswer): void {
    if (!this.isFinal(reason, answer)) return this.retry(reason, answer)
    this.state = { kind: 'closed' }
    this.options.logger?.error('refused by the server; giving up', {
      ...this.about,
      reason: describeError(reason),
      ...this.options.adviceOn?.(reason),
    })
    this.handler.refused(reason)
  }

  /**
   * Decides whether to give up after a failure. A token function may return a valid token next
   * time, so a listener that has connected before retries. For one that never connected, a rejected
   * token is a configuration error, unless waiting can fix it: the node sent Retry-After, or the
   * token has expired and its file may be replaced.
   */
  private isFinal(reason: PikoError, answer: DialAnswer): boolean {
    const { token, hasTokenFile = false } = this.options
    if (isEnrollment(token) && token.refused(reason)) return false
    const { code, retryable } = reason
    const isCurable = answer.retryAfterMs > 0 || (hasTokenFile && isExpiredToken(reason))
    if (code === 'unauthorized' && isCurable) return false
    const mayRecover = typeof token === 'function' && this.hasConnected
    return !retryable && !(mayRecover && (code === 'unauthorized' || code === 'invalid-option'))
  }

  /**
   * Handles the server's GoAway by connecting to another node while the open streams finish. The
   * server sends it when it shuts down, or when the token is about to expire because `renewalError`
   * prevented its renewal.
   */
  private replace(conn: MuxConnection, obstacle: string | undefined): void {
    const answer = this.answerOf(conn)
    if (answer === undefined) return
    this.retired.add(conn)
    this.fields.moveFrom(answer.facts.node ?? '')
    // New requests can switch to the other tunnels immediately.
    if (this.siblings.length > 0) conn.retire()
    const text = obstacle && `the node is closing the tunnel because its token was not renewed: ${obstacle}`
    this.retry(new PikoError('draining', text), answer)
  }

  private lost(conn: MuxConnection, { code, message, cause }: YamuxError): void {
    // The node counts a dropped tunnel as lost, not as moved.
    if (code !== 'peer-go-away') this.fields.isMoving = false
    const answer = this.answerOf(conn)
    if (answer !== undefined)
      this.retry(new PikoError('connection-lost', message, { cause }), answer)
  }

  private retry(reason: PikoError, answer: DialAnswer): void {
    const { state } = this
    // Avoid a tight dial loop against a server that accepts the tunnel and then drops it.
    const wasConnected = state.kind === 'connected'
    const isDraining = reason.code === 'draining'
    const settledMs = SETTLED_MS[isDraining ? 'draining' : 'lost']
    if (wasConnected && performance.now() - state.openedMs > settledMs) this.redial.settled()
    // Set the state first, because `extraDelayMs` checks whether any tunnel is connected.
    this.state = { kind: 'closed' }
    const extraMs = wasConnected && !isDraining ? (this.options.extraDelayMs?.() ?? 0) : 0
    const retryMs = Math.round(Math.max(this.retryDelayMs(answer), answer.retryAfterMs) + extraMs)
    if (!this.redial.isStuck && this.retired.heldCount > 0) this.retireOldSessions()
    this.wait(retryMs, !wasConnected && !answer.isSentElsewhere)
    // Searching for another node, or meeting a busy one, is expected while another tunnel is open.
    const isNormal = (answer.isSentElsewhere || answer.retryAfterMs > 0) && this.siblings.length > 0
    this.log.write({ reason, retryMs, isNormal, advice: this.options.adviceOn?.(reason) })
    this.handler.disconnected(reason, retryMs)
  }

  private wait(delayMs: number, hasFailed: boolean): void {
    const timer = setTimeout(() => this.start(), delayMs)
    if (!this.keepsAlive) timer.unref()
    this.state = { kind: 'waiting', timer, hasFailed }
  }

  private aliveTimer(): NodeJS.Timeout {
    const timer = setInterval(() => {}, ALIVE_MS)
    return this.keepsAlive ? timer : timer.unref()
  }

  private retryDelayMs(answer: DialAnswer): number {
    if (!answer.isSentElsewhere) {
      this.nodeWait.beginAfterFailure(this)
      return this.redial.failedMs()
    }
    if (this.clusterNodes > this.siblingCount) return this.redial.elsewhereMs()
    return this.nodeWait.begin(this)
  }

  private get about(): Record<string, string> {
    return { 'endpoint-id': this.options.endpointId, url: shownUrl(this.options.url) }
  }

  /** Returns the dial result if `conn` is the tunnel's current session. */
  private answerOf(conn: MuxConnection): DialAnswer | undefined {
    const { state } = this
    return state.kind === 'connected' && state.conn === conn ? state.answer : undefined
  }
}

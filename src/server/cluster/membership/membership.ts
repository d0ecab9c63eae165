import { randomInt } from 'node:crypto'
import { Socket } from 'node:net'
import { GOSSIPED_FEATURES } from '#core/protocol/node-announcement.ts'
import { endpointKey, hostKey, DRAINING_KEY, RELAY_VERSION_KEY } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { DEFAULT_GOSSIP_CONFIG } from '#core/gossip/config.ts'
import type { MembershipEvent } from '#core/gossip/events.ts'
import { Gossiper, type GossipContext } from '#core/gossip/gossiper.ts'
import type { Logger } from '#io/log/logger.ts'
import { assert } from '#std/assert.ts'
import { formatHostPort } from '#std/host-port.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { RELAY_VERSION } from '../relay/preamble.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import { ClusterJoin } from './cluster-join.ts'
import { ENCRYPTION_OVERHEAD_BYTES } from './datagram-cipher.ts'
import { IsolationDetector } from './isolation-detector.ts'
import { StreamKind, type GossipPort } from './gossip-port.ts'
import { IdConflicts } from './id-conflicts.ts'
import {
  MembershipEvents,
  type MembershipEventsOptions,
  type PeerEvent,
} from './membership-events.ts'
import { InitialSync } from './initial-sync.ts'
import type { GossipAddresses } from './local-addresses.ts'
import { NodeProber } from './node-prober.ts'
import { OutdatedPeers } from './outdated-peers.ts'
import type { ClusterConfig } from './settings.ts'
import { SplitDetector } from './split-detector.ts'
import { SyncCounters, runSync } from './sync-stream.ts'

const UNSYNCED_PROBLEM: ProblemDetails = {
  code: 'uninformed',
  text:
    "the node is serving without having synced the cluster's records, so it may accept " +
    'revoked tokens',
  remedy:
    'make sure that every address in cluster.join is reachable, or remove stale addresses; ' +
    'the log lists the addresses that are not responding',
}

const ISOLATED_PROBLEM: ProblemDetails = {
  code: 'isolated',
  text:
    'the node is not ready: other nodes are running, but their UDP datagrams are not ' +
    "reaching this node's gossip port",
  remedy: 'allow UDP traffic to the gossip port between the nodes',
}

function describeSplit(addresses: readonly string[]): ProblemDetails {
  return {
    code: 'secret-split',
    text:
      "the cluster may be split, because this node's cluster secret differs from that of " +
      addresses.join(', '),
    remedy:
      'give all nodes the current cluster.secret, and restart those that started with another ' +
      'one; a rollback may have restored a retired secret',
  }
}

function describeLostNode(id: string): ProblemDetails {
  return {
    code: 'node-lost',
    subject: id,
    text: `node ${id} vanished without leaving; if it still runs, it may accept revoked tokens`,
    remedy:
      'reconnect or stop the node, or remove it from the load balancer; if it is permanently ' +
      'gone, run "piko cluster forget-members"',
  }
}

interface MembershipOptions extends MembershipEventsOptions {
  readonly nodeId: string
  readonly config: ClusterConfig
  readonly port: Pick<GossipPort, 'send' | 'dial'>
  readonly logger: Logger
  /** Pulls and merges another node's records. Undefined if records are not replicated. */
  readonly catchUp?: ((nodeId: string) => Promise<void>) | undefined
  /** Whether the node must fetch its records from peers. Called once, by `start`. */
  readonly needsRecords?: () => boolean
  /** Called for each peer event, after the routing table has been updated. */
  readonly changed?: ((event: PeerEvent) => void) | undefined
}

/** The part of Membership that publishes this node's keys to the other nodes. */
export type Announcer = Pick<
  Membership,
  'advertise' | 'withdraw' | 'advertiseEndpoint' | 'advertiseHost'
>

/** How many peers should acknowledge a leave notice, and how long to wait for them. */
const LEAVE_ACKS = 3
const LEAVE_TIMEOUT_MS = 1_000

/** The components created by `start`, once the local address is known. */
interface RunningComponents {
  readonly gossiper: Gossiper
  readonly join: ClusterJoin
}

/**
 * Manages the local node's cluster membership. It connects the gossip core to a clock and the
 * gossip port, and feeds the core's events into the routing table.
 *
 * The cluster view is eventually consistent. A crashed node stays marked as reachable until the
 * failure detector notices, so relays to it can fail in the meantime. During a partition, each side
 * sees the other as unreachable and keeps serving with its own nodes.
 */
export class Membership implements GossipContext {
  readonly syncs = new SyncCounters()
  readonly outdatedPeers: OutdatedPeers
  private readonly options: MembershipOptions
  private readonly idConflicts: IdConflicts
  private readonly prober: NodeProber
  private readonly isolationDetector = new IsolationDetector()
  private readonly splitDetector: SplitDetector
  private components: RunningComponents | undefined
  private timer: NodeJS.Timeout | undefined
  private timerDeadlineMs = 0
  private checkLeaveAcks: (() => void) | undefined

  constructor(options: MembershipOptions) {
    this.options = options
    this.idConflicts = new IdConflicts(options.nodeId, options.logger)
    const events = new MembershipEvents(options)
    this.outdatedPeers = new OutdatedPeers({
      ...options,
      apply: (event) => {
        events.apply(event, performance.now())
        options.changed?.(event)
      },
    })
    const hasSecret = options.config.secret.isSet
    this.prober = new NodeProber({ port: options.port, hasSecret, counters: this.syncs })
    this.splitDetector = new SplitDetector({
      getAddresses: () => this.listUnconnectedJoinAddresses(),
      findReachableAddress: (nodeId) => {
        const node = options.table.node(nodeId)
        return node?.status === 'reachable' ? node.gossipAddress : undefined
      },
      probe: async (address) => this.prober.probeAndDiagnose(address),
    })
  }

  /** Resolves when the local node has left the cluster because an older node has the same ID. */
  get displaced(): Promise<Error> {
    return this.idConflicts.displaced
  }

  /** The gossip core, or undefined before `start`. */
  get activeGossiper(): Gossiper | undefined {
    return this.components?.gossiper
  }

  /**
   * Whether this node receives no datagrams although other nodes are alive (see IsolationDetector).
   */
  get isIsolated(): boolean {
    return this.isolationDetector.isIsolated(performance.now())
  }

  /** Whether this node started serving without the cluster's state and has not caught up yet. */
  get isUnsynced(): boolean {
    return this.components?.join.isUnsynced === true
  }

  /** Whether this node has joined its cluster, is the first node of one, or runs alone. */
  get hasJoined(): boolean {
    return this.options.config.join.length === 0 || this.components?.join.hasJoined === true
  }

  /** Whether startup is blocked, because the peers reject this node's cluster secret. */
  get isRejected(): boolean {
    return this.components?.join.isRejected === true
  }

  /** The nodes that vanished without leaving (see LostNodes). */
  get lostIds(): readonly string[] {
    return this.activeGossiper?.lostNodes.ids ?? []
  }

  getProblems(): readonly ProblemDetails[] {
    const { splitAddresses } = this.splitDetector
    return [
      ...(this.components?.join.getProblems() ?? []),
      ...this.outdatedPeers.getProblems(),
      ...(splitAddresses.length > 0 ? [describeSplit(splitAddresses)] : []),
      ...this.lostIds.map(describeLostNode),
      ...(this.isUnsynced ? [UNSYNCED_PROBLEM] : []),
      ...(this.isIsolated ? [ISOLATED_PROBLEM] : []),
    ]
  }

  /** Whether the cluster may contain nodes that this node has not discovered. */
  get mayHaveUnknownNodes(): boolean {
    return this.isIsolated || this.components?.join.mayHaveUnknownNodes === true
  }

  /** Starts gossiping. Join addresses without a port default to the advertised port. */
  start(gossipAddresses: GossipAddresses): void {
    const { config, table, logger } = this.options
    const address = formatHostPort(gossipAddresses.advertised)
    table.setLocalAddress(address)
    this.idConflicts.localAddress = address
    const gossiper = this.createGossiper(address)
    const initialSync = this.createInitialSync(gossiper)
    const join = new ClusterJoin({
      config,
      needsRecords: config.waitForSilent && (this.options.needsRecords?.() ?? config.secret.isSet),
      addresses: gossipAddresses,
      syncFrom: async (target) => initialSync.syncFrom(target),
      contactPeers: (addresses, nowMs) => gossiper.contact(addresses, nowMs),
      getIdConflict: () => {
        const holderAddress = gossiper.idHolder
        return holderAddress === undefined ? undefined : this.idConflicts.describe(holderAddress)
      },
      findRefusal: () => this.outdatedPeers.findRefusal(),
      timers: SYSTEM_TIMERS,
      logger,
    })
    this.components = { gossiper, join }
    // Publish these keys before any endpoint, because peers need the keys to relay requests to this
    // node.
    this.advertise(RELAY_VERSION_KEY, String(RELAY_VERSION))
    for (const [key, value] of GOSSIPED_FEATURES) this.advertise(key, value)
    this.schedule()
  }

  /** Resolves when this node may serve. Rejects with a JoinError (see `ClusterJoin.wait`). */
  async join(): Promise<void> {
    const { join, gossiper } = this.runningComponents
    if (this.options.config.join.length === 0) return join.cancel()
    await join.wait()
    // If no other node has responded, claim the node ID without confirmation.
    gossiper.bootstrap()
  }

  /** Sets one of this node's keys in both the local routing table and gossip. */
  advertise(key: string, value: string): void {
    this.options.table.upsertKey(this.options.nodeId, key, value, performance.now())
    this.runningComponents.gossiper.upsertLocal(key, value)
  }

  /** Removes one of this node's keys. */
  withdraw(key: string): void {
    this.options.table.deleteKey(this.options.nodeId, key, performance.now())
    this.runningComponents.gossiper.deleteLocal(key)
  }

  /** Advertises the local upstream count for an endpoint. */
  advertiseEndpoint(routeKey: RouteKey, upstreamCount: number): void {
    const { nodeId, table, logger } = this.options
    const key = endpointKey(routeKey)
    if (upstreamCount === 0) return this.withdraw(key)
    table.upsertKey(nodeId, key, String(upstreamCount), performance.now())
    const isAdvertised = this.runningComponents.gossiper.upsertLocal(key, String(upstreamCount))
    if (!isAdvertised) logger.error('too many endpoints to advertise', { 'endpoint-id': routeKey })
  }

  /**
   * Advertises which endpoint claims a hostname on this node. Pass undefined to release the claim.
   */
  advertiseHost(host: string, routeKey: RouteKey | undefined): void {
    if (routeKey === undefined) this.withdraw(hostKey(host))
    else this.advertise(hostKey(host), routeKey)
  }

  /** Advertises that this node is draining and accepts no new upstreams. */
  announceDraining(): void {
    // A node that failed to start has published nothing, so it has nothing to announce.
    if (this.components !== undefined) this.advertise(DRAINING_KEY, 'true')
  }

  /** Advertises that this node has stopped draining and accepts new upstreams again. */
  announceServing(): void {
    this.advertise(DRAINING_KEY, 'false')
  }

  /** Leaves the cluster. Resolves once enough peers have acknowledged, or after one second. */
  async leave(): Promise<void> {
    const { join, gossiper } = this.runningComponents
    join.cancel()
    gossiper.leave(performance.now())
    if (this.requiredLeaveAcks > 0) await this.awaitLeaveAcks()
    clearTimeout(this.timer)
    this.timer = undefined
  }

  /** Yields the gossip addresses of all known peers. */
  *peerAddresses(): Generator<string> {
    for (const { address } of this.activeGossiper?.cluster.peers() ?? []) yield address
  }

  /** Handles a datagram, which may come from an untrusted source. */
  onPacket(from: string, bytes: Uint8Array): void {
    this.activeGossiper?.receivePacket(from, bytes, performance.now())
    this.rescheduleIfEarlier()
  }

  /** Handles a datagram that failed authentication. */
  onUndecryptable(from: string): void {
    this.splitDetector.recordUndecryptable(from)
    this.isolationDetector.recordUndecryptable(from, performance.now())
  }

  /** Serves a gossip sync that a peer has opened. */
  acceptSync(socket: Socket): void {
    this.runSync(socket)
  }

  // The next four methods implement GossipContext.

  send(address: string, packet: Uint8Array): void {
    this.options.port.send(address, packet)
  }

  requestSync(address: string, message: Uint8Array): void {
    this.options.port.dial(address, StreamKind.sync, (outcome) => {
      if (outcome instanceof Socket) this.runSync(outcome, message)
      else
        this.options.logger.debug('failed to connect to node for gossip sync', {
          address,
          reason: outcome.message,
        })
    })
  }

  resolve(joinAddress: string): void {
    this.runningComponents.join.resolveAndContact(joinAddress)
  }

  event(event: MembershipEvent): void {
    switch (event.type) {
      case 'rival':
        return this.idConflicts.report(event)
      case 'claimed':
        return
      case 'reborn':
        return this.options.logger.info('node incremented its gossip incarnation', {
          'node-id': event.id,
        })
      case 'reflected':
        this.options.logger.info('join address loops back to this node', {
          address: event.address,
        })
        return this.components?.join.recordLoopback(event.address)
      default:
        this.outdatedPeers.filter(event)
        if (event.type === 'joined') this.components?.join.recordPeer(event.address)
    }
  }

  private get runningComponents(): RunningComponents {
    assert(this.components !== undefined, 'membership must be started first')
    return this.components
  }

  private createGossiper(address: string): Gossiper {
    const { nodeId, config } = this.options
    return new Gossiper(
      {
        id: nodeId,
        config: {
          ...DEFAULT_GOSSIP_CONFIG,
          address,
          generation: Date.now(),
          join: config.join,
          intervalMs: config.gossip.intervalMs,
          packetBytesMax: config.gossip.maxPacketSize,
          packetOverheadBytes: ENCRYPTION_OVERHEAD_BYTES,
        },
        random: secureRandom,
        host: this,
      },
      performance.now(),
    )
  }

  private createInitialSync({ cluster }: Gossiper): InitialSync {
    const { table, catchUp } = this.options
    return new InitialSync({
      cluster,
      table,
      isOutdated: (nodeId) => this.outdatedPeers.getRefusal(nodeId) !== undefined,
      probe: async (address) => this.prober.probeAndDiagnose(address),
      catchUp:
        catchUp &&
        (async (nodeId) => {
          if (this.runningComponents.join.isSyncing) await catchUp(nodeId)
        }),
      sleep: async (delayMs) => SYSTEM_TIMERS.wait(delayMs),
    })
  }

  private runSync(socket: Socket, firstMessage?: Uint8Array): void {
    runSync(socket, {
      firstMessage,
      bytesMax: DEFAULT_GOSSIP_CONFIG.syncBytesMax,
      counters: this.syncs,
      receive: (message) => {
        const reply = this.runningComponents.gossiper.receiveSync(message, performance.now())
        this.rescheduleIfEarlier()
        return reply
      },
    })
  }

  private schedule(): void {
    this.timerDeadlineMs = this.runningComponents.gossiper.deadline
    const delayMs = Math.max(0, this.timerDeadlineMs - performance.now())
    // Node truncates the delay, and a tick that comes too early has to be repeated.
    this.timer = setTimeout(() => this.tick(), Math.ceil(delayMs))
  }

  /** A standalone node's first message brings its next tick forward. */
  private rescheduleIfEarlier(): void {
    if (this.timer === undefined) return
    if (Math.ceil(this.runningComponents.gossiper.deadline) >= this.timerDeadlineMs) return
    clearTimeout(this.timer)
    this.schedule()
  }

  private tick(): void {
    const { gossiper, join } = this.runningComponents
    gossiper.tick(performance.now())
    if (join.hasFinished) this.splitDetector.tick(performance.now())
    this.checkIsolation()
    this.checkLeaveAcks?.()
    this.schedule()
  }

  private listUnconnectedJoinAddresses(): string[] {
    const { gossiper, join } = this.runningComponents
    const peers = [...gossiper.cluster.peers()].filter(({ status }) => status === 'reachable')
    const connectedAddresses = new Set(peers.map(({ address }) => address))
    return join.remoteAddresses.filter((address) => !connectedAddresses.has(address))
  }

  private checkIsolation(): void {
    const { gossiper } = this.runningComponents
    if (gossiper.isReceiving) return this.isolationDetector.recordTraffic()
    for (const address of this.isolationDetector.getDueProbes(
      () => gossiper.getCandidateAddresses(),
      performance.now(),
    )) {
      void this.probeForIsolation(address)
    }
  }

  private async probeForIsolation(address: string): Promise<void> {
    const { nodeId, logger } = this.options
    const response = await this.prober.probe(address)
    if (typeof response === 'string' || response.sender.id === nodeId) return
    if (this.runningComponents.gossiper.isReceiving) return
    const wasIsolated = this.isIsolated
    this.isolationDetector.recordResponse(address, response.sender, performance.now())
    if (wasIsolated || !this.isIsolated) return
    logger.warn('not ready: other nodes live, but no datagram reaches the gossip port', { address })
  }

  /** Decreases when peers leave at the same time, since those no longer acknowledge. */
  private get requiredLeaveAcks(): number {
    const nodes = [...this.options.table.nodes()].filter(({ status }) => status === 'reachable')
    return Math.min(LEAVE_ACKS, nodes.length - 1)
  }

  private async awaitLeaveAcks(): Promise<void> {
    await new Promise<void>((resolve) => {
      const timeout = setTimeout(resolve, LEAVE_TIMEOUT_MS)
      this.checkLeaveAcks = () => {
        if (this.runningComponents.gossiper.leaveAckCount < this.requiredLeaveAcks) return
        clearTimeout(timeout)
        resolve()
      }
    })
  }
}

const RANDOM_RANGE = 2 ** 47

/**
 * Returns a cryptographically secure random number in [0, 1). Gossip uses it to generate the key
 * for address validation cookies.
 */
function secureRandom(): number {
  return randomInt(RANDOM_RANGE) / RANDOM_RANGE
}

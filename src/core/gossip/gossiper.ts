import { assert } from '#std/assert.ts'
import { BoundedSet } from '#std/bounded-map.ts'
import { randomBelow, type Random } from '#std/prng.ts'
import { AddressValidator } from './address-validator.ts'
import { AwakeClock } from './awake-clock.ts'
import { ClusterState } from './cluster-state.ts'
import { decodeMessage, type ItemCounters, type Message } from './codec.ts'
import { validateGossipConfig, NODES_MAX, type GossipConfig } from './config.ts'
import type { DigestEntry } from './digest.ts'
import type { MembershipEvent } from './events.ts'
import { Exchange } from './exchange.ts'
import { LocalHealth } from './failure-detector.ts'
import { IdClaim } from './id-claim.ts'
import { LocalNode } from './local-node.ts'
import { LostNodes } from './lost-nodes.ts'
import { PeerSelector } from './peer-selector.ts'
import { RejoinScheduler } from './rejoin-scheduler.ts'

/** The I/O operations that the caller must provide to a Gossiper. */
export interface GossipContext {
  /** Sends one datagram. Delivery is not guaranteed. */
  send(address: string, packet: Uint8Array): void
  /**
   * Opens a TCP connection to `address`, sends `message`, and passes the response to `receiveSync`.
   */
  requestSync(address: string, message: Uint8Array): void
  /** Resolves a join address and passes the resulting addresses to `contact`. */
  resolve(joinAddress: string): void
  /** Reports a membership event. Must not call back into the Gossiper. */
  event(event: MembershipEvent): void
}

export interface GossiperOptions {
  readonly id: string
  readonly config: GossipConfig
  /**
   * The random number generator. Must be cryptographically secure in production, because it
   * generates the key for address validation cookies.
   */
  readonly random: Random
  readonly host: GossipContext
}

/** The number of peers that a leaving node notifies immediately, before its process exits. */
const LEAVE_FANOUT = 5
const CONTACTED_ADDRESSES_MAX = 64
const LOOPED_ADDRESSES_MAX = 256
/** Tolerance for timers that fire slightly early and for floating-point rounding. */
const TIMER_SLACK_MS = 1
/**
 * The receive timeout, in gossip intervals. A node that has peers expects a datagram within this
 * time.
 */
const RECEIVE_TIMEOUT_INTERVALS = 5
/**
 * The time between a standalone node's ticks, in gossip intervals. At the normal rate, ticks would
 * be a third of its idle CPU time. Must stay well below AwakeClock's stall threshold.
 */
const STANDALONE_TICK_INTERVALS = 5

/**
 * The sans-I/O gossip state machine of one node. It takes bytes and `nowMs` as input and acts by
 * calling its GossipContext. The caller must call `tick` at `deadline`, and re-read `deadline`
 * after every call. `nowMs` should be monotonic. Clock jumps delay failure detection but are
 * otherwise harmless.
 */
export class Gossiper {
  readonly cluster: ClusterState
  readonly lostNodes: LostNodes
  readonly counts = { packetsIn: 0, packetsOut: 0, bytesIn: 0, bytesOut: 0, dropped: 0, syncs: 0 }
  readonly receivedCounts: ItemCounters = { digestEntries: 0, entries: 0 }
  private readonly config: GossipConfig
  private readonly random: Random
  private readonly host: GossipContext
  private readonly clock: AwakeClock
  private readonly health: LocalHealth
  private readonly addressValidator: AddressValidator
  private readonly exchange: Exchange
  private readonly rejoinScheduler: RejoinScheduler
  private readonly peerSelector: PeerSelector
  private readonly idClaim: IdClaim
  /**
   * The latest address validation cookie received from each address, to be echoed back. The oldest
   * entry is evicted first.
   */
  private readonly proofsByAddress = new Map<string, number>()
  /** The addresses of the peers that acknowledged the local node's leave notice. */
  private readonly leaveAckedBy = new Set<string>()
  /** Join addresses that were contacted and do not belong to a known peer. */
  private pendingJoinAddresses: readonly string[] = []
  /** Join addresses that loop back to this node through NAT, such as a Kubernetes Service IP. */
  private readonly loopedAddresses = new BoundedSet<string>(LOOPED_ADDRESSES_MAX)
  private nextTickMs = 0
  /** True if this node has no join address and has never received a message. */
  private isStandalone: boolean
  private syncDeadlineMs = -1
  /** Versions that a peer has and this node lacked, and when to stop waiting for them over UDP. */
  private lag: { readonly entries: readonly DigestEntry[]; readonly dueMs: number } | undefined
  /** When the last datagram from another node arrived. */
  private lastReceivedMs: number

  constructor({ id, config, random, host }: GossiperOptions, nowMs: number) {
    validateGossipConfig(config)
    this.config = config
    this.random = random
    this.host = host
    this.clock = new AwakeClock(nowMs, config.intervalMs)
    this.lastReceivedMs = this.clock.nowMs
    this.health = new LocalHealth(config.intervalMs)
    // Address validation cookies expire before a dead peer is removed, so a replayed packet cannot
    // resurrect that peer.
    this.addressValidator = new AddressValidator(random, config.removeAfterMs / 2)
    this.cluster = new ClusterState(new LocalNode(id, config, random), config, (event) => {
      this.lostNodes.observe(event)
      this.host.event(event)
    })
    this.lostNodes = new LostNodes(this.cluster, config.address)
    this.exchange = new Exchange(this.cluster, config, random)
    this.rejoinScheduler = new RejoinScheduler(this.cluster, config, random)
    this.peerSelector = new PeerSelector(random)
    this.idClaim = new IdClaim(id, config)
    this.isStandalone = config.join.length === 0
    if (this.isStandalone) this.cluster.self.claim()
  }

  /** When to call `tick` next. */
  get deadline(): number {
    return this.clock.toCallerTime(this.nextTickMs)
  }

  get sent(): Readonly<ItemCounters> {
    return this.exchange.sent
  }

  /** The number of peers that acknowledged the local node's leave notice. */
  get leaveAckCount(): number {
    return this.leaveAckedBy.size
  }

  /** Whether datagrams from other nodes are arriving. Becomes false before any peer times out. */
  get isReceiving(): boolean {
    const { unreachableAfterMinMs, intervalMs } = this.config
    const timeoutMs = Math.max(unreachableAfterMinMs / 2, RECEIVE_TIMEOUT_INTERVALS * intervalMs)
    return this.clock.nowMs - this.lastReceivedMs <= timeoutMs
  }

  /**
   * Returns every address where another node may be running: peers, dead nodes and join addresses.
   */
  getCandidateAddresses(): string[] {
    const peers = [...this.cluster.peers()].filter(({ status }) => status !== 'left')
    const addresses = peers.map(({ address }) => address)
    return [
      ...new Set([
        ...addresses,
        ...this.rejoinScheduler.deadAddresses(),
        ...this.pendingJoinAddresses,
      ]),
    ]
  }

  /**
   * Returns when the peer will be removed, in the caller's time base, or undefined if the peer is
   * reachable.
   */
  getExpiryTime(id: string): number | undefined {
    const peer = this.cluster.peer(id)
    if (peer === undefined || peer.status === 'reachable') return undefined
    return this.clock.toCallerTime(peer.since + this.config.removeAfterMs)
  }

  /**
   * The address of another live process that is using this node's ID. Defined only while this node
   * is waiting to claim the ID.
   */
  get idHolder(): string | undefined {
    return this.cluster.self.isClaimed ? undefined : this.idClaim.getHolder(this.clock.nowMs)
  }

  /**
   * Lets this node claim its node ID without confirmation from a peer, unless another live process
   * is known to be using the ID.
   */
  bootstrap(): void {
    this.idClaim.bootstrap()
  }

  /** Sets a local key. Returns false if the per-node key limit has been reached. */
  upsertLocal(key: string, value: string): boolean {
    return this.cluster.self.upsert(key, value)
  }

  deleteLocal(key: string): void {
    this.cluster.self.delete(key, this.clock.nowMs)
  }

  /**
   * Announces that this node is leaving. Keep calling `tick` until `leaveAckCount` is high enough
   * or the shutdown deadline passes.
   */
  leave(nowMs: number): void {
    this.advanceClock(nowMs)
    this.cluster.self.leave()
    for (let i = 0; i < LEAVE_FANOUT; i++) this.gossipWithNextPeer()
  }

  /** Contacts candidate node addresses, skipping those that this node already gossips with. */
  contact(addresses: readonly string[], nowMs: number): void {
    this.advanceClock(nowMs)
    const connectedAddresses = this.rejoinScheduler.getConnectedAddresses()
    const newAddresses = addresses.filter((address) => !connectedAddresses.has(address))
    const start = randomBelow(this.random, Math.max(1, newAddresses.length))
    const selectedAddresses = [...newAddresses.slice(start), ...newAddresses.slice(0, start)].slice(
      0,
      CONTACTED_ADDRESSES_MAX,
    )
    this.pendingJoinAddresses = selectedAddresses
    for (const address of selectedAddresses) this.contactJoinAddress(address)
    // Contact the conflicting process directly, to check that it is still alive and to give it this
    // node's address.
    const { idHolder: holder = '' } = this
    if (holder === '') return
    this.sendDigest(holder)
    const { id } = this.cluster.self
    this.host.event({ type: 'rival', id, address: holder, outcome: 'waits' })
  }

  tick(callerNowMs: number): void {
    const latenessMs = callerNowMs - this.deadline
    if (!this.advanceClock(callerNowMs)) this.health.recordTick(latenessMs)
    const { nowMs } = this.clock
    if (nowMs < this.nextTickMs - TIMER_SLACK_MS) return
    const { self } = this.cluster
    // Stop heartbeating if nothing is being received. A node that can only send must not appear
    // alive, or its peers would relay requests to it and wait for responses.
    if (this.isReceiving) self.incrementHeartbeat()
    self.collectTombstones(nowMs)
    this.cluster.detectFailures(nowMs, this.health.timeoutMultiplier)
    if (!self.isClaimed && this.idClaim.canClaim(nowMs)) this.claimId()
    this.refuteIfNeeded(nowMs)
    this.resolveIdConflict()
    this.gossipWithNextPeer()
    if (!self.hasLeft) this.retryLostPeers(nowMs)
    // Add jitter so that nodes that started together do not stay synchronized.
    this.nextTickMs = nowMs + this.tickIntervalMs * (0.9 + 0.2 * this.random())
  }

  /** Processes a datagram, which may come from an untrusted source. */
  receivePacket(fromAddress: string, bytes: Uint8Array, nowMs: number): void {
    this.advanceClock(nowMs)
    this.counts.packetsIn += 1
    this.counts.bytesIn += bytes.length
    const message = this.decode(bytes)
    if (message === undefined) this.counts.dropped += 1
    else this.dispatch(fromAddress, message, bytes.length)
  }

  /** Processes a message received over TCP. Returns the reply, if any. */
  receiveSync(bytes: Uint8Array, nowMs: number): Uint8Array | undefined {
    this.advanceClock(nowMs)
    const message = this.decode(bytes)
    if (message === undefined) this.counts.dropped += 1
    else if (message.kind === 'sync-ask') {
      this.applyMessage(message)
      return this.exchange.buildSyncAnswer(message, this.clock.nowMs)
    } else if (message.kind === 'sync-answer') {
      this.applyMessage(message)
      this.syncDeadlineMs = -1
      return this.exchange.buildSyncPush(message)
    } else if (message.kind === 'sync-push') this.applyMessage(message)
    else this.counts.dropped += 1
    return undefined
  }

  private get tickIntervalMs(): number {
    const { intervalMs, exchangesPerInterval } = this.config
    return this.isStandalone
      ? intervalMs * STANDALONE_TICK_INTERVALS
      : intervalMs / exchangesPerInterval
  }

  private endStandalone(): void {
    if (!this.isStandalone) return
    this.isStandalone = false
    this.nextTickMs = Math.min(this.nextTickMs, this.clock.nowMs)
  }

  private decode(bytes: Uint8Array): Message | undefined {
    const message = decodeMessage(bytes)
    if (message !== undefined) this.endStandalone()
    this.receivedCounts.digestEntries += message?.digestEntries.length ?? 0
    for (const { delta } of message?.nodeDeltas ?? [])
      this.receivedCounts.entries += delta.entries.length
    return message
  }

  private dispatch(fromAddress: string, message: Message, bytes: number): void {
    if (this.isLoopedBack(message)) return
    this.lastReceivedMs = this.clock.nowMs
    const isValidated = this.addressValidator.verify(
      fromAddress,
      message.echoedProof,
      this.clock.nowMs,
    )
    // Ignore the contents of a packet from an unvalidated address, since it may be replayed or
    // spoofed. To prevent amplification, the response is no larger than the request. The response
    // carries a cookie for the sender to echo.
    if (message.kind === 'ask') {
      if (isValidated) this.applyMessage(message)
      this.sendAnswer(fromAddress, message, isValidated ? Infinity : bytes)
    } else if (!isValidated || (message.kind !== 'answer' && message.kind !== 'push')) {
      this.counts.dropped += 1
    } else {
      this.applyMessage(message)
      if (message.kind === 'answer') this.handleAnswer(fromAddress, message)
    }
    if (!isValidated) return
    this.reportIdProbe(fromAddress, message)
    this.storeProof(fromAddress, message.proof)
    this.syncIfBehind(fromAddress, message)
  }

  /**
   * Contacts a join address. One address may front several nodes, as a Kubernetes Service does.
   * UDP datagrams from one source port keep reaching the same node, but each TCP connection may
   * reach a different one.
   */
  private contactJoinAddress(address: string): void {
    const isLoopedAddress = this.loopedAddresses.has(address)
    // A TCP sync returns the full digest, which shows whether this node's ID is already in use.
    if (isLoopedAddress || !this.cluster.self.isClaimed) {
      this.host.requestSync(address, this.exchange.buildSyncRequest())
    }
    if (!isLoopedAddress) this.sendDigest(address)
  }

  /**
   * Whether the message is this node's own digest request, looped back by the network. The first
   * digest entry identifies the sender. The address validation cookie confirms that this process
   * sent the packet. Cookies are per address, so the cookie also shows which join address looped
   * back.
   */
  private isLoopedBack({ kind, digestEntries: [sender], proof }: Message): boolean {
    const { self } = this.cluster
    const { generation } = self.digestEntry()
    if (kind !== 'ask' || sender?.id !== self.id || sender.generation !== generation) {
      return false
    }
    const { nowMs } = this.clock
    const address = this.pendingJoinAddresses.find((candidate) =>
      this.addressValidator.verify(candidate, proof, nowMs),
    )
    if (address === undefined) return false
    if (this.loopedAddresses.add(address)) {
      this.host.event({ type: 'reflected', id: self.id, address })
    }
    return true
  }

  private handleAnswer(fromAddress: string, response: Message): void {
    this.recordLeaveAck(fromAddress, response)
    this.sendAll(
      fromAddress,
      this.exchange.buildPush(this.buildProofs(fromAddress, response.proof), response),
    )
  }

  private applyMessage(message: Message): void {
    const { nowMs } = this.clock
    if (!this.cluster.self.isClaimed) return this.trackIdHolder(message)
    for (const digestEntry of message.digestEntries)
      this.cluster.applyDigestEntry(digestEntry, nowMs)
    for (const nodeDelta of message.nodeDeltas) this.cluster.applyNodeDelta(nodeDelta, nowMs)
  }

  private sendAnswer(fromAddress: string, request: Message, bytesMax: number): void {
    const proofs = this.buildProofs(fromAddress, request.proof)
    this.sendAll(
      fromAddress,
      this.exchange.buildAnswer(proofs, request, this.clock.nowMs, bytesMax),
    )
  }

  /**
   * Checks a message for an ID conflict. Until the node has claimed its ID, it ignores all other
   * content.
   */
  private trackIdHolder(message: Message): void {
    this.idClaim.handleMessage(message, this.clock.nowMs)
    if (this.idHolder === undefined) this.cluster.self.observeMessage(message)
  }

  /**
   * Emits an ID conflict event if the message comes from a starting process that wants this node's
   * ID.
   */
  private reportIdProbe(fromAddress: string, { kind, digestEntries: [sender] }: Message): void {
    const { self } = this.cluster
    if (kind !== 'ask' || !self.isClaimed || sender?.id !== self.id) return
    if (sender.generation !== 0) return
    this.host.event({ type: 'rival', id: self.id, address: fromAddress, outcome: 'keeps' })
  }

  private claimId(): void {
    const { self } = this.cluster
    self.claim()
    const { id, generation, refutationCount } = self
    this.host.event({ type: 'claimed', id, generation, refutationCount })
    this.rejoinScheduler.scheduleJoinNow()
  }

  /**
   * Resolves an ID conflict: the process that started first keeps the ID and the other one leaves.
   */
  private resolveIdConflict(): void {
    const { self } = this.cluster
    const conflict = self.takeConflict()
    if (conflict === undefined || self.hasLeft) return
    const outcome = conflict.isOlder ? 'yields' : 'keeps'
    this.host.event({ type: 'rival', id: self.id, address: conflict.address, outcome })
    if (!conflict.isOlder) return
    self.leave()
    for (let i = 0; i < LEAVE_FANOUT; i++) this.gossipWithNextPeer()
  }

  /**
   * Starts a state sync over TCP if this node is far behind the sender, or has been behind for too
   * long. Only one sync runs at a time.
   */
  private syncIfBehind(fromAddress: string, message: Message): void {
    const { nowMs } = this.clock
    const { self } = this.cluster
    if (nowMs < this.syncDeadlineMs || self.hasLeft || !self.isClaimed) return
    const versionLag = this.cluster.versionsBehind(message.digestEntries, nowMs)
    const isFarBehind = versionLag >= this.config.syncVersionLagMin || message.shouldSync
    if (!isFarBehind && !(versionLag > 0 && this.trackLag(message))) return
    this.lag = undefined
    this.syncDeadlineMs = nowMs + this.config.syncTimeoutMs
    this.counts.syncs += 1
    this.host.requestSync(fromAddress, this.exchange.buildSyncRequest())
  }

  /**
   * Records that the sender is ahead, and returns whether an earlier lag has persisted. A path that
   * drops large datagrams still carries heartbeats, so even a small lag can be permanent.
   */
  private trackLag({ digestEntries }: Message): boolean {
    const { nowMs } = this.clock
    const isMissing = (entry: DigestEntry): boolean => !this.cluster.isCaughtUpWith(entry)
    if (this.lag?.entries.some(isMissing)) return nowMs >= this.lag.dueMs
    this.lag = {
      entries: digestEntries.filter(isMissing),
      dueMs: nowMs + this.config.syncAfterLagMs,
    }
    return false
  }

  private gossipWithNextPeer(): void {
    const id = this.peerSelector.next(
      () => [...this.cluster.peers()].map((peer) => peer.id),
      (peerId) => this.cluster.peer(peerId)?.status === 'reachable',
    )
    const peer = id === undefined ? undefined : this.cluster.peer(id)
    if (peer !== undefined) this.sendDigest(peer.address)
  }

  /** Retries unreachable peers and asks the caller to re-resolve the join addresses. */
  private retryLostPeers(nowMs: number): void {
    for (const address of this.rejoinScheduler.dueAddresses(nowMs)) this.sendDigest(address)
    for (const joinAddress of this.rejoinScheduler.dueJoinAddresses(nowMs))
      this.host.resolve(joinAddress)
  }

  private refuteIfNeeded(nowMs: number): void {
    const { self } = this.cluster
    if (!self.refute(nowMs)) return
    const { id, generation, refutationCount } = self
    this.host.event({ type: 'reborn', id, generation, refutationCount })
  }

  private recordLeaveAck(fromAddress: string, { digestEntries }: Message): void {
    const { self } = this.cluster
    const isLeaveAcked = digestEntries.some(
      ({ id, liveness }) => id === self.id && liveness === 'left',
    )
    if (self.hasLeft && isLeaveAcked) this.leaveAckedBy.add(fromAddress)
  }

  private sendDigest(address: string): void {
    const echoedProof = this.proofsByAddress.get(address)
    const proofs = this.buildProofs(address, echoedProof ?? 0)
    this.sendAll(address, [this.exchange.buildRequest(proofs, echoedProof === undefined)])
  }

  private buildProofs(
    address: string,
    echoedProof: number,
  ): Pick<Message, 'proof' | 'echoedProof'> {
    return { proof: this.addressValidator.issue(address, this.clock.nowMs), echoedProof }
  }

  private storeProof(address: string, proof: number): void {
    this.proofsByAddress.delete(address)
    this.proofsByAddress.set(address, proof)
    if (this.proofsByAddress.size <= NODES_MAX) return
    for (const oldestAddress of this.proofsByAddress.keys()) {
      this.proofsByAddress.delete(oldestAddress)
      return
    }
  }

  private sendAll(address: string, packets: readonly Uint8Array[]): void {
    for (const packet of packets) {
      assert(
        packet.length + this.config.packetOverheadBytes <= this.config.packetBytesMax,
        'a packet must not exceed packetBytesMax',
      )
      this.counts.packetsOut += 1
      this.counts.bytesOut += packet.length
      this.host.send(address, packet)
    }
  }

  /**
   * Advances the clock and returns whether it detected a stall or jump. If so, peers are not
   * advertised as alive until their next heartbeat.
   */
  private advanceClock(nowMs: number): boolean {
    const hasClockJumped = this.clock.observe(nowMs)
    if (hasClockJumped) this.cluster.markStale(this.clock.nowMs)
    return hasClockJumped
  }
}

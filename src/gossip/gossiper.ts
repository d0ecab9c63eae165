import { assert } from '../std/assert.ts'
import { BoundedSet } from '../std/bounded-map.ts'
import { randomBelow, type Random } from '../std/prng.ts'
import { AddressProof } from './address-proof.ts'
import { AwakeClock } from './awake-clock.ts'
import { ClusterState } from './cluster-state.ts'
import { decodeMessage, type ItemTally, type Message } from './codec.ts'
import { checkGossipConfig, NODES_MAX, type GossipConfig } from './config.ts'
import type { MembershipEvent } from './events.ts'
import { Exchange } from './exchange.ts'
import { LocalHealth } from './failure-detector.ts'
import { IdClaim } from './id-claim.ts'
import { LocalNode } from './local-node.ts'
import { PeerWalk } from './peer-walk.ts'
import { Rejoin } from './rejoin.ts'

/** The services that a Gossiper needs from its host. */
export interface GossipHost {
  /** Sends one packet; it may be lost. */
  send(address: string, packet: Uint8Array): void
  /** Opens a stream to `address`, sends `message`, and passes the response to `receiveSync`. */
  requestSync(address: string, message: Uint8Array): void
  /** Resolves a join address and passes the resulting addresses to `contact`. */
  resolve(joinAddress: string): void
  /** Reports a change. Must not call the Gossiper. */
  event(event: MembershipEvent): void
}

export interface GossiperOptions {
  readonly id: string
  readonly config: GossipConfig
  /** Must be unpredictable in production: it keys the address proofs. */
  readonly random: Random
  readonly host: GossipHost
}

/** The number of peers that a leaving node informs at once, before its process ends. */
const FAREWELLS = 5
const CONTACTS_MAX = 64
const REFLECTING_MAX = 256
/** Tolerates timers that fire slightly early, and rounding of fractions. */
const EARLY_MS = 1
/** A node that has peers receives a datagram within so many intervals. */
const HEARING_INTERVALS = 5

/**
 * The gossip protocol of one node: bytes and `nowMs` in, calls on the host out. The caller calls
 * `tick` at `deadline`, and reads `deadline` again after every call. `nowMs` is in milliseconds and
 * should be monotonic; a clock that jumps delays the detection of failures, but breaks nothing.
 */
export class Gossiper {
  readonly cluster: ClusterState
  readonly counts = { packetsIn: 0, packetsOut: 0, bytesIn: 0, bytesOut: 0, dropped: 0, syncs: 0 }
  readonly received: ItemTally = { digestEntries: 0, entries: 0 }
  private readonly config: GossipConfig
  private readonly random: Random
  private readonly host: GossipHost
  private readonly clock: AwakeClock
  private readonly health: LocalHealth
  private readonly proof: AddressProof
  private readonly exchange: Exchange
  private readonly rejoin: Rejoin
  private readonly walk: PeerWalk
  private readonly claim: IdClaim
  /** The last proof from each address, to be sent back to it. The oldest is removed first. */
  private readonly echoes = new Map<string, number>()
  /** Addresses whose answers confirmed that this node left. */
  private readonly farewellHeardBy = new Set<string>()
  /** Join addresses that were contacted and belong to no known peer. */
  private sought: readonly string[] = []
  /** Join addresses that lead back to this node, through the address translation of a service. */
  private readonly reflecting = new BoundedSet<string>(REFLECTING_MAX)
  private nextTick = 0
  private syncUntil = -1
  /** When the last datagram of another node arrived. */
  private heardAt: number

  constructor({ id, config, random, host }: GossiperOptions, nowMs: number) {
    checkGossipConfig(config)
    this.config = config
    this.random = random
    this.host = host
    this.clock = new AwakeClock(nowMs, config.intervalMs)
    this.heardAt = this.clock.nowMs
    this.health = new LocalHealth(config.intervalMs)
    // Proofs expire before this node forgets a peer, so that a replayed packet cannot revive it.
    this.proof = new AddressProof(random, config.forgetAfterMs / 2)
    this.cluster = new ClusterState(new LocalNode(id, config, random), config, (event) => {
      this.host.event(event)
    })
    this.exchange = new Exchange(this.cluster, config, random)
    this.rejoin = new Rejoin(this.cluster, config, random)
    this.walk = new PeerWalk(random)
    this.claim = new IdClaim(id, config)
    if (config.join.length === 0) this.cluster.self.claim()
  }

  /** When to call `tick` next. */
  get deadline(): number {
    return this.clock.toNow(this.nextTick)
  }

  get sent(): Readonly<ItemTally> {
    return this.exchange.sent
  }

  /** The number of peers that confirmed that this node left. */
  get farewellsHeard(): number {
    return this.farewellHeardBy.size
  }

  /** Whether datagrams of other nodes arrive. It turns false before any peer is unreachable. */
  get isHearing(): boolean {
    const { unreachableAfterMinMs, intervalMs } = this.config
    const toleratedMs = Math.max(unreachableAfterMinMs / 2, HEARING_INTERVALS * intervalMs)
    return this.clock.nowMs - this.heardAt <= toleratedMs
  }

  /** The addresses at which other nodes may live: those of peers, of dead ones, and to join. */
  otherAddresses(): string[] {
    const peers = [...this.cluster.peers()].filter(({ status }) => status !== 'left')
    const addresses = peers.map(({ address }) => address)
    return [...new Set([...addresses, ...this.rejoin.deadAddresses(), ...this.sought])]
  }

  /** When the peer will be forgotten, on the host's clock; undefined while it is reachable. */
  forgottenAt(id: string): number | undefined {
    const peer = this.cluster.peer(id)
    if (peer === undefined || peer.status === 'reachable') return undefined
    return this.clock.toNow(peer.since + this.config.forgetAfterMs)
  }

  /** The address of another living process with this node's id while this node waits for it. */
  get idHolder(): string | undefined {
    return this.cluster.self.isClaimed ? undefined : this.claim.holderAt(this.clock.nowMs)
  }

  /** Takes the id without an answer, unless another living process is known to have it. */
  beginAlone(): void {
    this.claim.beginAlone()
  }

  /** Returns false at the maximum number of keys that peers accept. */
  upsertLocal(key: string, value: string): boolean {
    return this.cluster.self.upsert(key, value)
  }

  deleteLocal(key: string): void {
    this.cluster.self.delete(key, this.clock.nowMs)
  }

  /** Announces the leave. Keep ticking until `farewellsHeard` is enough or time is up. */
  leave(nowMs: number): void {
    this.observeTime(nowMs)
    this.cluster.self.leave()
    for (let i = 0; i < FAREWELLS; i++) this.visitPeer()
  }

  /** Contacts addresses at which nodes of this cluster may be, unless they are in touch. */
  contact(addresses: readonly string[], nowMs: number): void {
    this.observeTime(nowMs)
    const inTouch = this.rejoin.addressesInTouch()
    const missing = addresses.filter((address) => !inTouch.has(address))
    const start = randomBelow(this.random, Math.max(1, missing.length))
    const chosen = [...missing.slice(start), ...missing.slice(0, start)].slice(0, CONTACTS_MAX)
    this.sought = chosen
    for (const address of chosen) this.seek(address)
    // Contact the holder directly: its answer is current, and it learns this node's address.
    const { idHolder: holder = '' } = this
    if (holder === '') return
    this.ask(holder)
    const { id } = this.cluster.self
    this.host.event({ type: 'rival', id, address: holder, outcome: 'waits' })
  }

  tick(hostMs: number): void {
    const latenessMs = hostMs - this.deadline
    if (!this.observeTime(hostMs)) this.health.ticked(latenessMs)
    const { nowMs } = this.clock
    if (nowMs < this.nextTick - EARLY_MS) return
    const { self } = this.cluster
    // A node that can only send must not look alive: its peers would relay to it, and wait for it.
    if (this.isHearing) self.beat()
    self.collect(nowMs)
    this.cluster.judge(nowMs, this.health.patience)
    if (!self.isClaimed && this.claim.isDue(nowMs)) this.takeId()
    this.takeNextIncarnation(nowMs)
    this.resolveRivalry()
    this.visitPeer()
    if (!self.hasLeft) this.reachOut(nowMs)
    const stepMs = this.config.intervalMs / this.config.exchangesPerInterval
    // Jitter, so that nodes that started together do not stay in step.
    this.nextTick = nowMs + stepMs * (0.9 + 0.2 * this.random())
  }

  /** Processes a datagram from any source. */
  receivePacket(from: string, bytes: Uint8Array, nowMs: number): void {
    this.observeTime(nowMs)
    this.counts.packetsIn += 1
    this.counts.bytesIn += bytes.length
    const message = this.read(bytes)
    if (message === undefined) this.counts.dropped += 1
    else this.dispatch(from, message, bytes.length)
  }

  /** Processes a message from a stream. Returns the message to send back on it. */
  receiveSync(bytes: Uint8Array, nowMs: number): Uint8Array | undefined {
    this.observeTime(nowMs)
    const message = this.read(bytes)
    if (message === undefined) this.counts.dropped += 1
    else if (message.kind === 'sync-ask') {
      this.absorb(message)
      return this.exchange.syncAnswer(message, this.clock.nowMs)
    } else if (message.kind === 'sync-answer') {
      this.absorb(message)
      this.syncUntil = -1
      return this.exchange.syncPush(message)
    } else if (message.kind === 'sync-push') this.absorb(message)
    else this.counts.dropped += 1
    return undefined
  }

  private read(bytes: Uint8Array): Message | undefined {
    const message = decodeMessage(bytes)
    this.received.digestEntries += message?.digestEntries.length ?? 0
    for (const { delta } of message?.nodeDeltas ?? []) this.received.entries += delta.entries.length
    return message
  }

  private dispatch(from: string, message: Message, bytes: number): void {
    if (this.isReflection(message)) return
    this.heardAt = this.clock.nowMs
    const isProven = this.proof.accepts(from, message.echo, this.clock.nowMs)
    // The content of an unproven packet is ignored: it may be old or forged. The answer has at most
    // the length of the packet, and carries a proof that the sender can send back.
    if (message.kind === 'ask') {
      if (isProven) this.absorb(message)
      this.answer(from, message, isProven ? Infinity : bytes)
    } else if (!isProven || (message.kind !== 'answer' && message.kind !== 'push')) {
      this.counts.dropped += 1
    } else {
      this.absorb(message)
      if (message.kind === 'answer') this.conclude(from, message)
    }
    if (!isProven) return
    this.noteAsker(from, message)
    this.remember(from, message.proof)
    this.considerSync(from, message)
  }

  /**
   * One address may lead to several nodes, as with a service of Kubernetes. Datagrams from one port
   * keep reaching the same node; each stream may reach another one.
   */
  private seek(address: string): void {
    const isReflecting = this.reflecting.has(address)
    // A stream holds the whole digest, so an id that is missing in the answer is unknown there.
    if (isReflecting || !this.cluster.self.isClaimed) {
      this.host.requestSync(address, this.exchange.syncAsk())
    }
    if (!isReflecting) this.ask(address)
  }

  /**
   * Whether this is this node's own ask. A digest begins with its sender, and only this process can
   * have issued the proof, which shows the address that it was sent to.
   */
  private isReflection({ kind, digestEntries: [sender], proof }: Message): boolean {
    const { self } = this.cluster
    const { generation } = self.digestEntry()
    if (kind !== 'ask' || sender?.id !== self.id || sender.generation !== generation) {
      return false
    }
    const { nowMs } = this.clock
    const address = this.sought.find((sought) => this.proof.accepts(sought, proof, nowMs))
    if (address === undefined) return false
    if (this.reflecting.add(address)) {
      this.host.event({ type: 'reflected', id: self.id, address })
    }
    return true
  }

  private conclude(from: string, answer: Message): void {
    this.noteFarewell(from, answer)
    this.sendAll(from, this.exchange.push(this.proofs(from, answer.proof), answer))
  }

  private absorb(message: Message): void {
    const { nowMs } = this.clock
    if (!this.cluster.self.isClaimed) return this.noteHolder(message)
    for (const digestEntry of message.digestEntries) this.cluster.observe(digestEntry, nowMs)
    for (const nodeDelta of message.nodeDeltas) this.cluster.absorb(nodeDelta, nowMs)
  }

  private answer(from: string, ask: Message, bytesMax: number): void {
    const proofs = this.proofs(from, ask.proof)
    this.sendAll(from, this.exchange.answer(proofs, ask, this.clock.nowMs, bytesMax))
  }

  /** Before it has its id, a node reads messages only for what they say about the id. */
  private noteHolder(message: Message): void {
    this.claim.heard(message, this.clock.nowMs)
    if (this.idHolder === undefined) this.cluster.self.hearAll(message)
  }

  /** Reports another process that asks for this node's id and has not taken it. */
  private noteAsker(from: string, { kind, digestEntries: [sender] }: Message): void {
    const { self } = this.cluster
    if (kind !== 'ask' || !self.isClaimed || sender?.id !== self.id) return
    if (sender.generation !== 0) return
    this.host.event({ type: 'rival', id: self.id, address: from, outcome: 'keeps' })
  }

  private takeId(): void {
    const { self } = this.cluster
    self.claim()
    const { id, generation, life } = self
    this.host.event({ type: 'claimed', id, generation, life })
    this.rejoin.hurry()
  }

  /** Of two processes with one id, the one that started first keeps it; the other one leaves. */
  private resolveRivalry(): void {
    const { self } = this.cluster
    const rival = self.takeRival()
    if (rival === undefined || self.hasLeft) return
    const outcome = rival.isOlder ? 'yields' : 'keeps'
    this.host.event({ type: 'rival', id: self.id, address: rival.address, outcome })
    if (!rival.isOlder) return
    self.leave()
    for (let i = 0; i < FAREWELLS; i++) this.visitPeer()
  }

  /** Requests a large difference over a stream, one stream at a time. */
  private considerSync(from: string, message: Message): void {
    const { nowMs } = this.clock
    const { self } = this.cluster
    if (nowMs < this.syncUntil || self.hasLeft || !self.isClaimed) return
    const behind = this.cluster.versionsBehind(message.digestEntries, nowMs)
    if (behind < this.config.syncVersionsMin && !message.syncAdvised) return
    this.syncUntil = nowMs + this.config.syncTimeoutMs
    this.counts.syncs += 1
    this.host.requestSync(from, this.exchange.syncAsk())
  }

  private visitPeer(): void {
    const id = this.walk.next(
      () => [...this.cluster.peers()].map((peer) => peer.id),
      (next) => this.cluster.peer(next)?.status === 'reachable',
    )
    const peer = id === undefined ? undefined : this.cluster.peer(id)
    if (peer !== undefined) this.ask(peer.address)
  }

  /** Contacts unreachable peers, and has join addresses resolved. */
  private reachOut(nowMs: number): void {
    for (const address of this.rejoin.dueAddresses(nowMs)) this.ask(address)
    for (const joinAddress of this.rejoin.dueJoins(nowMs)) this.host.resolve(joinAddress)
  }

  private takeNextIncarnation(nowMs: number): void {
    const { self } = this.cluster
    if (!self.refute(nowMs)) return
    const { id, generation, life } = self
    this.host.event({ type: 'reborn', id, generation, life })
  }

  private noteFarewell(from: string, { digestEntries }: Message): void {
    const { self } = this.cluster
    const isHeard = digestEntries.some(({ id, liveness }) => id === self.id && liveness === 'left')
    if (self.hasLeft && isHeard) this.farewellHeardBy.add(from)
  }

  private ask(address: string): void {
    const echo = this.echoes.get(address)
    const proofs = this.proofs(address, echo ?? 0)
    this.sendAll(address, [this.exchange.ask(proofs, echo === undefined)])
  }

  private proofs(address: string, echo: number): Pick<Message, 'proof' | 'echo'> {
    return { proof: this.proof.issue(address, this.clock.nowMs), echo }
  }

  private remember(address: string, proof: number): void {
    this.echoes.delete(address)
    this.echoes.set(address, proof)
    if (this.echoes.size <= NODES_MAX) return
    for (const oldest of this.echoes.keys()) {
      this.echoes.delete(oldest)
      return
    }
  }

  private sendAll(address: string, packets: readonly Uint8Array[]): void {
    for (const packet of packets) {
      assert(
        packet.length + this.config.packetOverheadBytes <= this.config.packetBytesMax,
        'packets stay within their budget',
      )
      this.counts.packetsOut += 1
      this.counts.bytesOut += packet.length
      this.host.send(address, packet)
    }
  }

  /** Returns whether there was a gap. Then peers are not vouched for until their next heartbeat. */
  private observeTime(nowMs: number): boolean {
    const lost = this.clock.observe(nowMs)
    if (lost) this.cluster.distrust(this.clock.nowMs)
    return lost
  }
}

import { randomInt } from 'node:crypto'
import { Socket } from 'node:net'
import { GOSSIPED_FEATURES } from '../../announcement/node-announcement.ts'
import {
  endpointKey,
  FEATURES_KEY,
  hostKey,
  LEAVING_KEY,
  RELAY_VERSION_KEY,
} from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { DEFAULT_GOSSIP } from '../../gossip/config.ts'
import type { MembershipEvent } from '../../gossip/events.ts'
import { Gossiper, type GossipHost } from '../../gossip/gossiper.ts'
import { readSurvey, surveyAsk, type Survey } from '../../gossip/survey.ts'
import type { Logger } from '../../log/logger.ts'
import { assert } from '../../std/assert.ts'
import { errorCode } from '../../std/errors.ts'
import { formatHostPort } from '../../std/host-port.ts'
import { SYSTEM_TIMERS } from '../../net/loop/timers.ts'
import { RELAY_VERSION } from '../relay/preamble.ts'
import { ClusterJoin } from './cluster-join.ts'
import { SEAL_BYTES } from './datagram-seal.ts'
import { Deafness } from './deafness.ts'
import { StreamKind, type GossipPort } from './gossip-port.ts'
import { IdRivals } from './id-rivals.ts'
import {
  MembershipEvents,
  type MembershipEventsOptions,
  type PeerEvent,
} from './membership-events.ts'
import { NodeVisits } from './node-visits.ts'
import type { GossipPlace } from './own-addresses.ts'
import type { ClusterConfig } from './settings.ts'
import { SyncTally, runSync } from './sync-stream.ts'

export interface MembershipOptions extends MembershipEventsOptions {
  readonly nodeId: string
  readonly config: ClusterConfig
  readonly port: Pick<GossipPort, 'send' | 'dial'>
  readonly logger: Logger
  /** Merges the records of another node; undefined where the nodes share none. */
  readonly catchUp?: ((nodeId: string) => Promise<void>) | undefined
  /** Whether the node has to wait for the records of a serving node. Asked at the start. */
  readonly needsRecords?: () => boolean
  /** Hears what changed at other nodes, after the routing table. */
  readonly changed?: ((event: PeerEvent) => void) | undefined
}

/** Tells the other nodes of this one. */
export type Announcer = Pick<
  Membership,
  'advertise' | 'withdraw' | 'advertiseEndpoint' | 'advertiseHost'
>

/** How many peers have to know that this node leaves before it stops, and for how long it waits. */
const FAREWELLS = 3
const FAREWELL_MS = 1_000
/** An address that does not answer a survey within this time is silent. */
const SURVEY_MS = 5_000

/** The parts that exist from `start` on, when the address of this node is known. */
interface Started {
  readonly gossiper: Gossiper
  readonly join: ClusterJoin
}

/**
 * This node's part in the cluster: runs the gossip core on a clock and the gossip port, and feeds
 * the events of the core to the routing table.
 */
export class Membership implements GossipHost {
  readonly syncs = new SyncTally()
  private readonly options: MembershipOptions
  private readonly rivals: IdRivals
  private readonly events: MembershipEvents
  private readonly deafness = new Deafness()
  private started: Started | undefined
  private timer: NodeJS.Timeout | undefined
  private onFarewell: (() => void) | undefined

  constructor(options: MembershipOptions) {
    this.options = options
    this.rivals = new IdRivals(options.nodeId, options.logger)
    this.events = new MembershipEvents(options)
  }

  /** Resolves when this node left because an older one has its id. */
  get displaced(): Promise<Error> {
    return this.rivals.displaced
  }

  /** The gossip core; undefined before `start`. */
  get core(): Gossiper | undefined {
    return this.started?.gossiper
  }

  /** Whether this node receives no datagrams although other nodes live. */
  get isDeaf(): boolean {
    return this.deafness.isDeaf(performance.now())
  }

  /** Whether this node began without the state of the cluster, and still lacks it. */
  get isUninformed(): boolean {
    return this.started?.join.isUninformed === true
  }

  /**
   * Begins to gossip. The port of the advertised address is that of join addresses which name none.
   */
  start(place: GossipPlace): void {
    const { config, table, logger } = this.options
    const address = formatHostPort(place.advertised)
    table.settle(address)
    this.rivals.settle(address)
    const gossiper = this.createGossiper(address)
    const visits = this.createVisits(gossiper)
    const join = new ClusterJoin({
      config,
      needsRecords: this.options.needsRecords?.() ?? config.secret.isSet,
      place,
      visit: async (visited) => visits.visit(visited),
      contact: (addresses, nowMs) => gossiper.contact(addresses, nowMs),
      idTaken: () => {
        const holder = gossiper.idHolder
        return holder === undefined ? undefined : this.rivals.taken(holder)
      },
      timers: SYSTEM_TIMERS,
      logger,
    })
    this.started = { gossiper, join }
    // Before any endpoint: how requests for endpoints are relayed here depends on these.
    this.advertise(RELAY_VERSION_KEY, String(RELAY_VERSION))
    this.advertise(FEATURES_KEY, GOSSIPED_FEATURES)
    this.schedule()
  }

  /**
   * Resolves when this node may serve (Readiness); rejects with a JoinError when it has to meet
   * another one and none answered within the time.
   */
  async join(): Promise<void> {
    const { join, gossiper } = this.running
    if (this.options.config.join.length === 0) return join.cancel()
    await join.wait()
    // Nothing to do when another node was met.
    gossiper.beginAlone()
  }

  /** Sets one of this node's keys, which the other nodes learn. */
  advertise(key: string, value: string): void {
    this.options.table.upserted(this.options.nodeId, key, value, performance.now())
    this.running.gossiper.upsertLocal(key, value)
  }

  /** Removes one of this node's keys. */
  withdraw(key: string): void {
    this.options.table.deleted(this.options.nodeId, key, performance.now())
    this.running.gossiper.deleteLocal(key)
  }

  /** Tells the other nodes how many upstreams an endpoint has here. */
  advertiseEndpoint(routeKey: RouteKey, upstreamCount: number): void {
    const { nodeId, table, logger } = this.options
    const { gossiper } = this.running
    const key = endpointKey(routeKey)
    const nowMs = performance.now()
    if (upstreamCount === 0) {
      table.deleted(nodeId, key, nowMs)
      gossiper.deleteLocal(key)
    } else {
      table.upserted(nodeId, key, String(upstreamCount), nowMs)
      const isAdvertised = gossiper.upsertLocal(key, String(upstreamCount))
      if (isAdvertised) return
      logger.error('too many endpoints to advertise', { 'endpoint-id': routeKey })
    }
  }

  /** Tells the other nodes the endpoint of a host that listeners here claim, or that none does. */
  advertiseHost(host: string, routeKey: RouteKey | undefined): void {
    const { nodeId, table } = this.options
    const key = hostKey(host)
    if (routeKey !== undefined) return this.advertise(key, routeKey)
    table.deleted(nodeId, key, performance.now())
    this.running.gossiper.deleteLocal(key)
  }

  /** Tells the other nodes that this node was told to stop: it takes no more upstreams. */
  tellLeaving(): void {
    // A node that failed to start has told nothing of itself.
    if (this.started !== undefined) this.advertise(LEAVING_KEY, 'true')
  }

  /** Undoes `tellLeaving`. */
  tellStaying(): void {
    this.advertise(LEAVING_KEY, 'false')
  }

  /** Leaves the cluster, and resolves when enough others know that, or after a second. */
  async leave(): Promise<void> {
    const { join, gossiper } = this.running
    join.cancel()
    const peers = [...this.options.table.nodes()].filter(({ status }) => status === 'reachable')
    gossiper.leave(performance.now())
    const enough = Math.min(FAREWELLS, peers.length - 1)
    if (enough > 0) await this.untilKnownBy(enough)
    clearTimeout(this.timer)
  }

  /** The gossip addresses of the other nodes that this one knows. */
  *peerAddresses(): Generator<string> {
    for (const { address } of this.core?.cluster.peers() ?? []) yield address
  }

  /** A datagram came, from any sender. */
  packet(from: string, bytes: Uint8Array): void {
    this.core?.receivePacket(from, bytes, performance.now())
  }

  /** Another node asked for a reconciliation. */
  syncAsked(socket: Socket): void {
    this.runSync(socket)
  }

  // The host of the gossip core.

  send(address: string, packet: Uint8Array): void {
    this.options.port.send(address, packet)
  }

  requestSync(address: string, message: Uint8Array): void {
    this.options.port.dial(address, StreamKind.sync, (outcome) => {
      if (outcome instanceof Socket) this.runSync(outcome, message)
      else this.options.logger.debug('node not reached', { address, reason: outcome.message })
    })
  }

  resolve(joinAddress: string): void {
    this.running.join.lookUp(joinAddress)
  }

  event(event: MembershipEvent): void {
    switch (event.type) {
      case 'rival':
        return this.rivals.note(event)
      case 'claimed':
        return
      case 'reborn':
        return this.options.logger.info('node reborn', { 'node-id': event.id })
      case 'reflected':
        this.options.logger.info('join address leads back to this node', {
          address: event.address,
        })
        return this.started?.join.cameBack(event.address)
      default:
        this.events.apply(event, performance.now())
        this.options.changed?.(event)
        if (event.type === 'joined') this.started?.join.met(event.address)
    }
  }

  private get running(): Started {
    assert(this.started !== undefined, 'membership was started')
    return this.started
  }

  private createGossiper(address: string): Gossiper {
    const { nodeId, config } = this.options
    return new Gossiper(
      {
        id: nodeId,
        config: {
          ...DEFAULT_GOSSIP,
          address,
          generation: Date.now(),
          join: config.join,
          intervalMs: config.gossip.intervalMs,
          packetBytesMax: config.gossip.maxPacketSize,
          packetOverheadBytes: SEAL_BYTES,
        },
        random: unpredictable,
        host: this,
      },
      performance.now(),
    )
  }

  private createVisits({ cluster }: Gossiper): NodeVisits {
    const { table, catchUp } = this.options
    return new NodeVisits({
      cluster,
      table,
      survey: async (address) => this.survey(address),
      catchUp:
        catchUp &&
        (async (nodeId) => {
          if (this.running.join.isVisiting) await catchUp(nodeId)
        }),
      sleep: async (delayMs) => SYSTEM_TIMERS.wait(delayMs),
    })
  }

  /** Asks the node at an address over a stream who it is and what it holds. */
  private async survey(address: string): Promise<Survey | 'refused' | 'silent'> {
    return new Promise((resolve) => {
      const cancel = this.options.port.dial(address, StreamKind.sync, (outcome) => {
        if (!(outcome instanceof Socket)) {
          return resolve(errorCode(outcome) === 'ECONNREFUSED' ? 'refused' : 'silent')
        }
        outcome.once('close', () => resolve('silent'))
        return runSync(outcome, {
          first: surveyAsk(),
          bytesMax: DEFAULT_GOSSIP.syncBytesMax,
          tally: this.syncs,
          receive: (message): undefined => {
            resolve(readSurvey(message) ?? 'silent')
          },
        })
      })
      const giveUp = (): void => {
        cancel()
        resolve('silent')
      }
      setTimeout(giveUp, SURVEY_MS).unref()
    })
  }

  private runSync(socket: Socket, first?: Uint8Array): void {
    runSync(socket, {
      ...(first !== undefined && { first }),
      bytesMax: DEFAULT_GOSSIP.syncBytesMax,
      tally: this.syncs,
      receive: (message) => this.running.gossiper.receiveSync(message, performance.now()),
    })
  }

  private schedule(): void {
    const delayMs = Math.max(0, this.running.gossiper.deadline - performance.now())
    this.timer = setTimeout(() => this.tick(), delayMs)
  }

  private tick(): void {
    this.running.gossiper.tick(performance.now())
    this.checkHearing()
    this.onFarewell?.()
    this.schedule()
  }

  private checkHearing(): void {
    const { gossiper } = this.running
    if (gossiper.isHearing) return this.deafness.hears()
    for (const address of this.deafness.due(() => gossiper.otherAddresses(), performance.now())) {
      void this.seekEvidence(address)
    }
  }

  private async seekEvidence(address: string): Promise<void> {
    const { nodeId, logger } = this.options
    const survey = await this.survey(address)
    if (typeof survey === 'string' || survey.sender.id === nodeId) return
    if (this.running.gossiper.isHearing) return
    const wasDeaf = this.isDeaf
    this.deafness.answered(address, survey.sender, performance.now())
    if (wasDeaf || !this.isDeaf) return
    logger.warn('not ready: other nodes live, but no datagram reaches the gossip port', { address })
  }

  private async untilKnownBy(enough: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const patience = setTimeout(resolve, FAREWELL_MS)
      this.onFarewell = () => {
        if (this.running.gossiper.farewellsHeard < enough) return
        clearTimeout(patience)
        resolve()
      }
    })
  }
}

const RANDOM_RANGE = 2 ** 47

/** Gossip proves addresses with it, so a stranger must not be able to predict it. */
function unpredictable(): number {
  return randomInt(RANDOM_RANGE) / RANDOM_RANGE
}

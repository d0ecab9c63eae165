import { randomUUID } from 'node:crypto'
import { parseHostPort } from '../../../../std/host-port.ts'
import { splitRouteKey } from '../../../tenants/route-key.ts'
import type { Tunnel } from '../../../tunnels/tunnel.ts'
import { enrolledAgentOf } from '../agent-record.ts'
import {
  type Sighting,
  TOGETHER_MS,
  fitting,
  joined,
  listedId,
  listenerList,
  listenerText,
} from './sighting.ts'

/** The state of an agent at one process. */
export interface AgentChange {
  /** `listedId`. */
  readonly id: string
  readonly serial: number
  /** 0: it has left this process. */
  readonly tunnels: number
  readonly sighting: Sighting
}

/** The changes of one process behind a serial. */
export interface FeedPage {
  readonly feedId: string
  readonly changes: readonly AgentChange[]
  readonly hasMore: boolean
}

/** The last serial that a reader has of each feed. */
export type FeedPlaces = Readonly<Record<string, unknown>>

interface Entry {
  readonly tunnels: Set<Tunnel>
  serial: number
  /** Of the tunnels that ended last. */
  ended: Sighting | undefined
}

/** Agents without a tunnel that a process keeps for its readers. */
const LEFT_MAX = 20_000

/**
 * The agents of this process, as a feed of changes that each node reads. An agent stands in it
 * once, at its last change, so one that reconnects often costs readers no more than others.
 *
 *     serial   7 pump-2, 2 tunnels │ 9 pump-5, left │ 12 pump-1, 1 tunnel
 *                                  ▲ a reader at 8 gets the rest
 */
export class OwnAgents {
  private feedId = randomUUID()
  /** In the order of their serials. */
  private readonly entries = new Map<string, Entry>()
  private serial = 0
  private leftCount = 0

  /** The returned call reports the end of the tunnel. */
  opened(tunnel: Tunnel): () => void {
    const id = idOf(tunnel)
    const known = this.entries.get(id)
    if (known?.tunnels.size === 0) this.leftCount -= 1
    const entry = known ?? { tunnels: new Set(), serial: 0, ended: undefined }
    entry.tunnels.add(tunnel)
    this.changed(id, entry)
    return () => {
      entry.tunnels.delete(tunnel)
      entry.ended = joined(entry.ended, sightingOf(tunnel, Date.now(), [tunnel]), TOGETHER_MS)
      this.changed(id, entry)
      if (entry.tunnels.size === 0 && ++this.leftCount > LEFT_MAX) this.beginAnew()
    }
  }

  read(places: FeedPlaces, bytesMax: number): FeedPage {
    const { feedId } = this
    const after = Number(places[feedId] ?? 0)
    const changes = after === this.serial ? [] : fitting(this.changesAfter(after), bytesMax)
    return { feedId, changes, hasMore: (changes.at(-1)?.serial ?? this.serial) < this.serial }
  }

  /** The shortest round trip of each of these agents that has one here. */
  roundTrips(ids: readonly unknown[]): [id: string, ms: number][] {
    return ids.map(String).flatMap((id): [string, number][] => {
      let shortestMs = Number.POSITIVE_INFINITY
      for (const tunnel of this.entries.get(id)?.tunnels ?? []) {
        shortestMs = Math.min(shortestMs, tunnel.record().rttMs ?? shortestMs)
      }
      return Number.isFinite(shortestMs) ? [[id, shortestMs]] : []
    })
  }

  private *changesAfter(after: number): Generator<AgentChange> {
    for (const [id, { serial, tunnels, ended }] of this.entries) {
      if (serial <= after) continue
      const open = [...tunnels]
      const newest = open.at(-1)
      const sighting = newest && sightingOf(newest, newest.record().connectedAtMs, open)
      yield { id, serial, tunnels: open.length, sighting: sighting ?? (ended as Sighting) }
    }
  }

  private changed(id: string, entry: Entry): void {
    entry.serial = ++this.serial
    this.entries.delete(id)
    this.entries.set(id, entry)
  }

  /** Drops the agents that have left. A reader may have missed some, so all read a new feed. */
  private beginAnew(): void {
    for (const [id, { tunnels }] of this.entries) if (tunnels.size === 0) this.entries.delete(id)
    this.leftCount = 0
    this.feedId = randomUUID()
  }
}

/** Agents of the Go Piko announce no name, and are listed by their address. */
function idOf(tunnel: Tunnel): string {
  const { grant, agent, tenantId } = tunnel
  const enrolled = enrolledAgentOf(grant)
  if (enrolled !== undefined) return listedId({ ...enrolled, isEnrolled: true })
  return listedId({ name: agent.name || addressOf(tunnel), tenantId, isEnrolled: false })
}

function sightingOf(tunnel: Tunnel, atMs: number, all: readonly Tunnel[]): Sighting {
  const { version, platform } = tunnel.agent
  return {
    atMs: Math.round(atMs),
    version,
    platform,
    address: addressOf(tunnel),
    listeners: listenerList(
      all.map(({ routeKey, agent }) =>
        listenerText(splitRouteKey(routeKey).endpointId, Object.fromEntries(agent.labels)),
      ),
    ),
  }
}

function addressOf({ remoteAddress }: Tunnel): string {
  return parseHostPort(remoteAddress)?.host ?? remoteAddress
}

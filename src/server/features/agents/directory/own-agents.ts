import { randomUUID } from 'node:crypto'
import { parseHostPort } from '../../../../std/host-port.ts'
import { splitRouteKey } from '../../../tenants/route-key.ts'
import type { Tunnel } from '../../../tunnels/tunnel.ts'
import { enrolledAgentOf } from '../agent-record.ts'
import {
  type LastSeen,
  MERGE_WINDOW_MS,
  takeFitting,
  mergeLastSeen,
  listedId,
  listenerList,
  listenerText,
} from './last-seen.ts'
import { machineOf, type MachineSpan, soleMachine } from './machines.ts'

/** One entry of a feed: the current state of an agent at one process. It is sent between nodes. */
export interface AgentChange {
  /** The `listedId`. */
  readonly id: string
  readonly serial: number
  /** 0 if the agent has disconnected from this process. */
  readonly tunnels: number
  /** The member has this name because nodes of 0.3.0 read it. */
  readonly sighting: LastSeen
  /** The `soleMachine` of its tunnels. */
  readonly machine?: string | undefined
}

/** The changes of one process after the reader's cursor. */
export interface FeedPage {
  readonly feedId: string
  readonly changes: readonly AgentChange[]
  readonly hasMore: boolean
}

/** The last serial that a reader has received, by feed id. */
export type FeedCursors = Readonly<Record<string, unknown>>

interface Entry {
  readonly tunnels: Set<Tunnel>
  serial: number
  /** What the tunnels that ended last had announced. */
  ended: LastSeen | undefined
}

/** How many disconnected agents a feed keeps, so that its readers learn that they have left. */
const LEFT_MAX = 20_000

/** How many machines of one agent a process names. Two are enough to show a copy. */
const MACHINES_MAX = 8

/**
 * The agents of this process, as a feed of changes that every node reads. Each change gets the next
 * serial, and a reader asks for the changes after the last serial that it has. The feed keeps only
 * the latest change of each agent, so frequent reconnects do not make it longer.
 *
 *     serial   7 pump-2, 2 tunnels │ 9 pump-5, left │ 12 pump-1, 1 tunnel
 *                                  ▲ a reader at 8 gets the rest
 */
export class OwnAgents {
  private feedId = randomUUID()
  /** By `listedId`, in the order of their serials. */
  private readonly entries = new Map<string, Entry>()
  /** Tunnels of enrolled agents whose token names no machine. A renewed one may. */
  private readonly unplaced = new Set<Tunnel>()
  private serial = 0
  private leftCount = 0

  /** Adds a tunnel. Call the returned function when the tunnel ends. */
  opened(tunnel: Tunnel): () => void {
    const id = idOf(tunnel)
    const known = this.entries.get(id)
    if (known?.tunnels.size === 0) this.leftCount -= 1
    const entry = known ?? { tunnels: new Set(), serial: 0, ended: undefined }
    entry.tunnels.add(tunnel)
    const { agentPublicKey, agentMachine } = tunnel.grant ?? {}
    if (agentPublicKey !== undefined && agentMachine === undefined) this.unplaced.add(tunnel)
    this.changed(id, entry)
    return () => {
      entry.tunnels.delete(tunnel)
      this.unplaced.delete(tunnel)
      entry.ended = mergeLastSeen(
        entry.ended,
        lastSeenOf(tunnel, Date.now(), [tunnel]),
        MERGE_WINDOW_MS,
      )
      this.changed(id, entry)
      if (entry.tunnels.size === 0 && ++this.leftCount > LEFT_MAX) this.restartFeed()
    }
  }

  read(cursors: FeedCursors, bytesMax: number): FeedPage {
    this.publishRenewed()
    const { feedId } = this
    const after = Number(cursors[feedId] ?? 0)
    const changes = after === this.serial ? [] : takeFitting(this.changesAfter(after), bytesMax)
    return { feedId, changes, hasMore: (changes.at(-1)?.serial ?? this.serial) < this.serial }
  }

  /** The shortest round-trip time of each of these agents, if this process has measured one. */
  roundTrips(ids: readonly unknown[]): [id: string, ms: number][] {
    return ids.map(String).flatMap((id): [string, number][] => {
      let shortestMs = Number.POSITIVE_INFINITY
      for (const tunnel of this.entries.get(id)?.tunnels ?? []) {
        shortestMs = Math.min(shortestMs, tunnel.record().rttMs ?? shortestMs)
      }
      return Number.isFinite(shortestMs) ? [[id, shortestMs]] : []
    })
  }

  /** The machines from which these agents have tunnels that take requests. */
  machines(ids: readonly unknown[], nowMs: number): MachineSpan[] {
    return ids.map(String).flatMap((id) => {
      const spans = new Map<string, MachineSpan>()
      // The oldest tunnel comes first.
      for (const tunnel of this.entries.get(id)?.tunnels ?? []) {
        const machine = placeOf(tunnel)
        if (machine === undefined || !tunnel.isStaying) continue
        const quietForMs = nowMs - tunnel.heardMs
        const known = spans.get(machine)
        if (known !== undefined && known.quietForMs <= quietForMs) continue
        const openForMs = known?.openForMs ?? nowMs - tunnel.openedMs
        spans.set(machine, { id, machine, address: addressOf(tunnel), openForMs, quietForMs })
      }
      return [...spans.values()].slice(0, MACHINES_MAX)
    })
  }

  private publishRenewed(): void {
    for (const tunnel of this.unplaced) {
      if (tunnel.grant?.agentMachine === undefined) continue
      this.unplaced.delete(tunnel)
      const id = idOf(tunnel)
      const entry = this.entries.get(id)
      if (entry !== undefined) this.changed(id, entry)
    }
  }

  private *changesAfter(after: number): Generator<AgentChange> {
    for (const [id, { serial, tunnels, ended }] of this.entries) {
      if (serial <= after) continue
      const open = [...tunnels]
      const newest = open.at(-1)
      const current = newest && lastSeenOf(newest, newest.record().connectedAtMs, open)
      const machine = soleMachine(open.map(placeOf))
      yield { id, serial, tunnels: open.length, sighting: current ?? (ended as LastSeen), machine }
    }
  }

  private changed(id: string, entry: Entry): void {
    entry.serial = ++this.serial
    this.entries.delete(id)
    this.entries.set(id, entry)
  }

  /**
   * Drops the disconnected agents. A reader may not have seen all of them leave, so the feed gets a
   * new id: readers then read it from the start, and end all tunnels of the old feed.
   */
  private restartFeed(): void {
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

function lastSeenOf(tunnel: Tunnel, atMs: number, all: readonly Tunnel[]): LastSeen {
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

function placeOf(tunnel: Tunnel): string | undefined {
  return machineOf(tunnel.grant?.agentMachine, addressOf(tunnel))
}

function addressOf({ remoteAddress }: Tunnel): string {
  return parseHostPort(remoteAddress)?.host ?? remoteAddress
}

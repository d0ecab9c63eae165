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

/** One feed entry: the current state of an agent on one process. Sent between nodes. */
export interface AgentChange {
  /** The agent's `listedId`. */
  readonly id: string
  readonly serial: number
  /** 0 if the agent has disconnected from this process. */
  readonly tunnels: number
  /** The last-seen state. The property keeps this name for compatibility with 0.3.0 nodes. */
  readonly sighting: LastSeen
  /** The result of `summarizeMachines` for the agent's tunnels. */
  readonly machine?: string | undefined
}

/** The changes on one process since the reader's cursor. */
export interface FeedPage {
  readonly feedId: string
  readonly changes: readonly AgentChange[]
  readonly hasMore: boolean
}

/** The last serial number that a reader has received, by feed ID. */
export type FeedCursors = Readonly<Record<string, unknown>>

interface Entry {
  readonly tunnels: Set<Tunnel>
  serial: number
  /** What the most recently closed tunnels had announced. */
  ended: LastSeen | undefined
}

/**
 * The maximum number of disconnected agents that a feed retains so that readers learn of the
 * disconnects.
 */
const LEFT_MAX = 20_000

/**
 * The maximum number of machines that a process reports per agent. Two are enough to detect a
 * clone.
 */
const MACHINES_MAX = 8

/**
 * Publishes the agents connected to this process as a change feed that every node reads. Each
 * change gets the next serial number, and a reader requests the changes after the last one that it
 * has seen. The feed keeps only the latest change per agent, so frequent reconnects do not make it
 * grow.
 *
 *     serial   7 pump-2, 2 tunnels │ 9 pump-5, left │ 12 pump-1, 1 tunnel
 *                                  ▲ a reader at 8 gets the rest
 */
export class OwnAgents {
  private feedId = randomUUID()
  /** Keyed by `listedId`, in serial number order. */
  private readonly entries = new Map<string, Entry>()
  /** Tunnels of enrolled agents whose token has no machine ID. A renewed token may add one. */
  private readonly unplaced = new Set<Tunnel>()
  private serial = 0
  private leftCount = 0

  /** Registers a tunnel. Call the returned function when the tunnel closes. */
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

  /** Returns the lowest RTT of each given agent for which this process has measured one. */
  roundTrips(ids: readonly unknown[]): [id: string, ms: number][] {
    return ids.map(String).flatMap((id): [string, number][] => {
      let shortestMs = Number.POSITIVE_INFINITY
      for (const tunnel of this.entries.get(id)?.tunnels ?? []) {
        shortestMs = Math.min(shortestMs, tunnel.record().rttMs ?? shortestMs)
      }
      return Number.isFinite(shortestMs) ? [[id, shortestMs]] : []
    })
  }

  /** Returns the machines from which the given agents have tunnels that accept requests. */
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
   * Drops the disconnected agents. A reader may not have seen all of those disconnects, so the feed
   * gets a new ID. Readers then read it from the start and close all tunnels of the old feed.
   */
  private restartFeed(): void {
    for (const [id, { tunnels }] of this.entries) if (tunnels.size === 0) this.entries.delete(id)
    this.leftCount = 0
    this.feedId = randomUUID()
  }
}

/**
 * Returns the `listedId` of a tunnel's agent. Go Piko agents announce no name, so they are listed
 * by address.
 */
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

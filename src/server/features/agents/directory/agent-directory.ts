import { SYSTEM_TIMERS } from '../../../../net/loop/timers.ts'
import { describeError } from '../../../../std/errors.ts'
import { timeText } from '../../../admin/api/schema.ts'
import { defineCall, handler } from '../../../calls/call.ts'
import { gather } from '../../../calls/gather.ts'
import { recordHandler } from '../../../records/record-kind.ts'
import type { Tunnel } from '../../../tunnels/tunnel.ts'
import {
  type EndpointLabels,
  type NodeServices,
  type PrimaryServices,
  defineFeature,
} from '../../feature.ts'
import { AGENT, splitAgentKey } from '../agent-record.ts'
import {
  type AgentDetailDocument,
  type AgentSearch,
  type AgentSource,
  type AgentsDocument,
  type ListedAgentDocument,
  AGENT_LIST_OPERATIONS,
} from './agent-operations.ts'
import { type AgentRow, AgentTable } from './agent-table.ts'
import { AgentLabels } from './agent-labels.ts'
import { CHANGES_CALL, FeedReader } from './feed-reader.ts'
import { findAgents } from './find-agents.ts'
import { OwnAgents } from './own-agents.ts'
import { SightingSaver } from './sighting-saver.ts'
import { SIGHTING, endpointOf, splitListedId } from './sighting.ts'

/** Asks for the round trips of the agents on a page. They change too often for the feed. */
const ROUND_TRIPS_CALL = defineCall<readonly unknown[], readonly (readonly [string, number])[]>({
  name: 'agents.round-trips',
  parse: (ids) => (Array.isArray(ids) ? ids : undefined),
  merge: (results) => results.flat(),
})

/** How often a node reads the feeds while nobody asks, and saves sightings. */
const ROUND_MS = 10_000

/** How long a search waits for the feeds, and a node that stops for the last sightings. */
const PATIENCE_MS = 3_000

/** The list of endpoints takes labels of this age, and hardly waits for newer ones. */
const LABELS_AGE_MS = 1_000
const LABELS_PATIENCE_MS = 100

/** The changes in one response of a node: a few milliseconds to write and to read. */
const PAGE_BYTES = 256 * 1024

/**
 * The list of agents. A search reads the table of this node, after it has asked the other nodes
 * only for what has changed. Workers have a feed and nothing else.
 *
 *     each process: OwnAgents ─▶ each node: FeedReader ─▶ AgentTable ─▶ findAgents
 *                   one node: SightingSaver ─▶ records ───────▲
 */
class AgentDirectory implements AgentSource {
  readonly handlers = [
    handler(CHANGES_CALL, (places) => [this.own.read(places, PAGE_BYTES / this.node.processCount)]),
    handler(ROUND_TRIPS_CALL, (ids) => this.own.roundTrips(ids)),
  ]
  readonly recordHandlers = [
    recordHandler(AGENT, (key) => this.recorded(key)),
    recordHandler(SIGHTING, (key) => this.recorded(key)),
  ]
  readonly endpointLabels: EndpointLabels
  private readonly node: NodeServices
  private readonly primary: PrimaryServices | undefined
  private readonly own = new OwnAgents()
  private readonly agents: AgentTable
  private readonly feeds: FeedReader
  private readonly saver: SightingSaver
  private hasEnrolled = false
  private isRunning = false
  private isFailing = false
  private readMs = Number.NEGATIVE_INFINITY

  constructor(node: NodeServices, primary: PrimaryServices | undefined) {
    this.node = node
    this.primary = primary
    this.agents = new AgentTable(node.config.admin.rememberGoneMs)
    this.feeds = new FeedReader(node.table, node.calls, this.agents)
    this.saver = new SightingSaver(this.agents, node.records)
    const { table, tenants } = node
    const refresh = async (): Promise<void> => {
      if (performance.now() - this.readMs > LABELS_AGE_MS) await this.read(LABELS_PATIENCE_MS)
    }
    this.endpointLabels = new AgentLabels({ agents: this.agents, table, tenants, refresh })
  }

  tunnelOpened(_tenantId: string, _endpointId: string, tunnel: Tunnel): () => void {
    return this.own.opened(tunnel)
  }

  async start(): Promise<void> {
    this.isRunning = true
    void this.run()
  }

  /** The agents of the last node of a cluster have just gone, and no other node will save that. */
  async flush(): Promise<void> {
    if (!this.isRunning) return
    this.isRunning = false
    if (!this.hasEnrolled) return
    const endMs = performance.now() + PATIENCE_MS
    const saveAll = async (): Promise<void> => {
      await this.read(PATIENCE_MS / 3)
      while ((await this.save(0)) && performance.now() < endMs);
    }
    await Promise.race([saveAll(), SYSTEM_TIMERS.wait(PATIENCE_MS)])
  }

  async search(search: AgentSearch): Promise<AgentsDocument> {
    await this.read()
    const { items, ...found } = await findAgents(this.agents, search)
    return { agents: await this.documentsOf(items), ...found, missing_nodes: this.feeds.missing }
  }

  async get(ids: readonly string[]): Promise<AgentDetailDocument | undefined> {
    await this.read()
    const [found] = await this.documentsOf(ids.flatMap((id) => this.agents.get(id) ?? []))
    return found && { ...found, missing_nodes: this.feeds.missing }
  }

  private recorded(key: string): void {
    if (this.primary === undefined) return
    const record = this.node.records.get(AGENT, key)?.value
    const saved = this.node.records.get(SIGHTING, key)?.value
    this.hasEnrolled = true
    this.agents.recorded(splitAgentKey(key), record, saved)
    if (saved !== undefined && record === undefined) this.saver.orphans.add(key)
    else this.saver.orphans.delete(key)
  }

  private async run(): Promise<void> {
    const { nodeId } = this.node
    for (;;) {
      await SYSTEM_TIMERS.wait(ROUND_MS)
      if (!this.isRunning) return
      await this.read()
      if (this.hasEnrolled && this.primary?.order.firstWith('takes-records') === nodeId) {
        await this.save()
      }
    }
  }

  private async read(patienceMs = PATIENCE_MS): Promise<void> {
    this.readMs = performance.now()
    await Promise.race([this.feeds.read(), SYSTEM_TIMERS.wait(patienceMs)])
    this.agents.forget(Date.now())
  }

  /** Resolves with whether more is due. What fails stays due for the next round. */
  private async save(goneMs?: number): Promise<boolean> {
    if (this.primary?.isUninformed() !== false) return false
    try {
      const hasMore = await this.saver.save(Date.now(), goneMs)
      this.isFailing = false
      return hasMore
    } catch (error) {
      const about = { reason: describeError(error) }
      if (!this.isFailing) this.node.logger.warn('sightings of agents not saved; retrying', about)
      this.isFailing = true
      return false
    }
  }

  private async documentsOf(rows: readonly AgentRow[]): Promise<ListedAgentDocument[]> {
    const silent = new Set(this.feeds.missing.map(({ id }) => id))
    const nodeIds = nodesOf(rows).filter((id) => !silent.has(id))
    const ids = rows.filter(({ present }) => present.length > 0).map(({ id }) => id)
    const { results } = await gather(this.node.calls, nodeIds, ROUND_TRIPS_CALL, ids)
    // Of several values for one agent the map keeps the last, which is the shortest.
    const roundTrips = new Map(results.flat().sort(([, a], [, b]) => b - a))
    return rows.map((row) => this.documentOf(row, roundTrips.get(row.id)))
  }

  private documentOf(row: AgentRow, rttMs: number | undefined): ListedAgentDocument {
    const { tenantId, record, present, last } = row
    const { version = '', platform = '', address = '', listeners = [] } = row.sighting ?? {}
    const labels = row.labelsOf(listeners)
    const seenMs = Math.max(last?.atMs ?? 0, ...present.map(({ feed }) => feed.readAtMs))
    return {
      name: splitListedId(row.id).name,
      tenant_id: tenantId,
      state: row.state,
      enrollment: record && {
        enrolled_at: timeText(record.enrolledAtMs),
        join_key_id: record.joinKeyId,
        listen: record.listen,
      },
      last_seen: seenMs === 0 ? undefined : timeText(seenMs),
      version,
      platform,
      address,
      labels: Object.fromEntries(
        labels.map((label) => label.split(/=(.*)/s, 2) as [string, string]),
      ),
      rtt_ms: rttMs === undefined ? undefined : Math.round(rttMs * 10) / 10,
      endpoints: [...new Set(listeners.map(endpointOf))],
      endpoint_tenant_id: this.node.tenants.namespaceOf(tenantId),
      tunnels: present.reduce((sum, { tunnels }) => sum + tunnels, 0),
      nodes: nodesOf([row]),
    }
  }
}

export const agentDirectory = defineFeature({
  operations: AGENT_LIST_OPERATIONS,
  build: (node, primary) => new AgentDirectory(node, primary),
})

function nodesOf(rows: readonly AgentRow[]): string[] {
  return [...new Set(rows.flatMap(({ present }) => present.map(({ feed }) => feed.nodeId)))].sort()
}

import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { buildInfo } from '#io/release/build-info.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import type { ClusterNode } from '#core/routing-table/node.ts'
import { VERSION } from '#std/version.ts'
import { defineCall, parseNoBody, createCallHandler } from '../../cluster/rpc/call.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import { toApiStatus } from '../../cluster/membership/cluster-status.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import {
  type ClusterDocument,
  type NodeDocument,
  type NodeReport,
  type ClusterInfoProvider,
  CLUSTER_OPERATIONS,
} from './cluster-operations.ts'

const REPORT_CALL = defineCall({ name: 'node-report', parse: parseNoBody, merge: mergeReports })

/** Serves the cluster API by combining the local routing table with each node's own report. */
class ClusterView implements ClusterInfoProvider {
  readonly handlers = [createCallHandler(REPORT_CALL, () => this.report())]
  private readonly services: NodeServices
  private readonly processStats = new ProcessStats()

  constructor(services: NodeServices) {
    this.services = services
  }

  close(): void {
    this.processStats.stopSampling()
  }

  async nodes(): Promise<NodeDocument[]> {
    return Promise.all(
      Array.from(this.services.table.nodes(), async (node) => this.buildNodeDocument(node)),
    )
  }

  async node(id: string): Promise<NodeDocument | undefined> {
    const { table } = this.services
    const node = id === 'local' ? table.localNode : table.node(id)
    return node && this.buildNodeDocument(node)
  }

  async summary(): Promise<Omit<ClusterDocument, 'may_write'>> {
    const { table } = this.services
    const nodes = await this.nodes()
    const activeNodes = nodes.filter(({ status }) => status === 'active')
    const localActiveIds = formatActiveIds(this.getNodeStatuses())
    return {
      node_id: table.localNode.id,
      version: VERSION,
      nodes: {
        active: activeNodes.length,
        unreachable: nodes.filter(({ status }) => status === 'unreachable').length,
        left: nodes.filter(({ status }) => status === 'left').length,
      },
      agreeing_nodes: activeNodes.filter(
        ({ report }) => report && formatActiveIds(report) === localActiveIds,
      ).length,
      endpoints: table.endpointCount,
      tunnels: sum(activeNodes, ({ tunnels }) => tunnels),
      requests_in_flight: sum(activeNodes, ({ report }) => report?.requests_in_flight ?? 0),
    }
  }

  private async buildNodeDocument(node: ClusterNode): Promise<NodeDocument> {
    const { table, calls } = this.services
    const { results, missing: missingNodes } = await gather(
      calls,
      reachableIds(table, node.id),
      REPORT_CALL,
      null,
    )
    return {
      id: node.id,
      status: toApiStatus(node),
      proxy_addr: node.proxyAddress,
      admin_addr: node.adminAddress,
      gossip_addr: node.gossipAddress,
      endpoints: node.endpoints.size,
      tunnels: table.countTunnels(node),
      report: results[0],
      error: missingNodes[0]?.error,
    }
  }

  private report(): NodeReport {
    const { table, upstream, proxy, router, relays } = this.services
    return {
      ...this.processStats.read(),
      draining: table.localNode.isLeaving,
      tunnels: upstream.tunnels.activeCount,
      requests_in_flight: proxy.requestCount,
      streams_in_flight: upstream.tunnels.streamCount,
      relayed_out: router.relayedCount,
      relayed_in: relays.receivedCount,
      ...this.getNodeStatuses(),
    }
  }

  /** Returns the status of every node known to the local node. */
  private getNodeStatuses(): Pick<NodeReport, 'sees'> {
    const { table } = this.services
    const nodeStatuses = Array.from(table.nodes(), (node) => [node.id, toApiStatus(node)] as const)
    return { sees: Object.fromEntries(nodeStatuses) }
  }
}

export const cluster = defineFeature({
  operations: CLUSTER_OPERATIONS,
  build: (node) => new ClusterView(node),
})

function mergeReports(reports: readonly NodeReport[]): NodeReport {
  const sumReports = (getValue: (report: NodeReport) => number): number => sum(reports, getValue)
  return {
    ...(reports[0] as NodeReport),
    tunnels: sumReports((report) => report.tunnels),
    requests_in_flight: sumReports((report) => report.requests_in_flight),
    streams_in_flight: sumReports((report) => report.streams_in_flight),
    relayed_out: sumReports((report) => report.relayed_out ?? 0),
    relayed_in: sumReports((report) => report.relayed_in ?? 0),
    // Report the busiest process, since it saturates first.
    event_loop_busy: Math.max(...reports.map((report) => report.event_loop_busy)),
    memory_bytes: sumReports((report) => report.memory_bytes),
    heap_bytes: sumReports((report) => report.heap_bytes),
    heap_limit_bytes: sumReports((report) => report.heap_limit_bytes),
  }
}

/** Returns the IDs of the nodes that a node sees as active, as a sorted string for comparison. */
function formatActiveIds({ sees }: Pick<NodeReport, 'sees'>): string {
  const activeIds = Object.keys(sees).filter((id) => sees[id] === 'active')
  return activeIds.sort().join('\n')
}

function sum<Item>(items: Iterable<Item>, getValue: (item: Item) => number): number {
  let total = 0
  for (const item of items) total += getValue(item)
  return total
}

/**
 * The sampling window for event loop utilization. A reading covers the last complete window and the
 * current one.
 */
const LOAD_WINDOW_MS = 5_000

/** Reports the process's build, start time, event loop utilization and memory use. */
class ProcessStats {
  private previousSample = performance.eventLoopUtilization()
  private lastSample = this.previousSample
  readonly stopSampling = SYSTEM_TIMERS.every(LOAD_WINDOW_MS, () => {
    this.previousSample = this.lastSample
    this.lastSample = performance.eventLoopUtilization()
  })

  read() {
    const { version, commit } = buildInfo()
    const { rss, heapUsed } = process.memoryUsage()
    const { utilization } = performance.eventLoopUtilization(this.previousSample)
    return {
      version,
      ...(commit !== undefined && { commit }),
      node_version: process.version,
      started_at: new Date(performance.timeOrigin).toISOString(),
      event_loop_busy: Math.round(utilization * 1_000) / 1_000,
      memory_bytes: rss,
      heap_bytes: heapUsed,
      heap_limit_bytes: getHeapStatistics().heap_size_limit,
    }
  }
}

import { join } from 'node:path'
import type { ClusterTable } from '../../cluster/cluster-table.ts'
import type { Logger } from '../../log/logger.ts'
import type { NodeCalls } from '../calls/node-calls.ts'
import type { ServerConfig } from '../settings.ts'
import { UsageLedger, type UsageLedgerOptions } from '../features/usage/usage-ledger.ts'
import type { UsageMeter } from '../features/usage/usage-meter.ts'
import { UsageStore } from '../features/usage/usage-store.ts'

interface UsageParts {
  readonly config: ServerConfig
  readonly nodeId: string
  readonly usageMeter: UsageMeter
  readonly calls: NodeCalls
  readonly table: ClusterTable
  readonly logger: Logger
  readonly processes?: UsageLedgerOptions['processes']
}

/** Builds what keeps the counts of the meter. */
export function buildUsage({ config, nodeId, usageMeter, calls, table, ...parts }: UsageParts) {
  const logger = parts.logger.child('usage')
  const folder = config.stateDir === '' ? '' : join(config.stateDir, 'usage')
  return new UsageLedger({
    nodeId,
    meter: usageMeter,
    processes: parts.processes,
    store: new UsageStore({ folder, logger }),
    calls,
    peers: () =>
      Array.from(table.nodes())
        .filter(({ id, status }) => id !== nodeId && status === 'reachable')
        .toSorted((a, b) => Number(a.isLeaving) - Number(b.isLeaving)),
    logger,
  })
}

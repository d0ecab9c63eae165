import { join } from 'node:path'
import { defineFeature } from '../feature.ts'
import { UsageLedger, meterReporter } from './usage-ledger.ts'
import { UsageMeter } from './usage-meter.ts'
import { USAGE_OPERATIONS } from './usage-operations.ts'
import { UsageStore } from './usage-store.ts'
import { UsageView } from './usage-view.ts'
import { UsageTable } from './usage-table.ts'

/**
 * A worker sends its first bucket this soon after its start. If the worker dies before the first
 * save, the primary process then knows the bucket, and reports the lost counts as a gap.
 */
const FIRST_SEND_MS = 2_000

/**
 * Counts what tenants and endpoints use, by the hour, and keeps the counts for two weeks.
 *
 *     each process: UsageMeter ─▶ primary: UsageLedger ─▶ files, a second node, the database
 *                                 any node: UsageView ◀── the ledgers of all, the database
 *
 * The unit is the bucket: the counts of one process in one hour. Only that process adds to it, and
 * counts only grow. So copies never conflict: of two copies, the one with the higher sum is newer.
 * A total takes the newest copy of each bucket, and thus counts nothing twice.
 *
 * Counts can be lost. A process that crashes loses up to a minute of them, and a bucket is lost
 * with the last node, disk or database that has it. The API reports the losses that it knows of as
 * gaps.
 */
export const usage = defineFeature({
  operations: USAGE_OPERATIONS,
  build: (node, primary) => {
    const { nodeId, config, table, calls } = node
    const logger = node.logger.child('usage')
    const folder = config.stateDir === '' ? '' : join(config.stateDir, 'usage')
    const store = new UsageStore({ folder, logger })
    const database = primary?.database && new UsageTable(primary.database)
    const certainMs = () => node.records.certainMs
    const ledger =
      primary && new UsageLedger({ nodeId, table, calls, store, database, certainMs, logger })
    const meter = new UsageMeter()
    const reporter = meterReporter(node, meter)
    if (primary === undefined) setTimeout(() => void reporter.send(), FIRST_SEND_MS).unref()
    const view = new UsageView(table, calls, database)
    return {
      read: async (search) => view.read(search),
      handlers: [reporter.handler, ...(ledger?.handlers ?? [])],
      watcher: meter,
      tunnelOpened: (tenantId, endpointId) => meter.tunnelOpened(tenantId, endpointId),
      load: async () => ledger?.load(),
      restore: async () => ledger?.restore(),
      flush: async () => (ledger === undefined ? reporter.end() : ledger.close()),
    }
  },
})

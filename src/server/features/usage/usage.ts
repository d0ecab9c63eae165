import { join } from 'node:path'
import { defineFeature } from '../feature.ts'
import { UsageLedger, createMeterReporter } from './usage-ledger.ts'
import { UsageMeter } from './usage-meter.ts'
import { USAGE_OPERATIONS } from './usage-operations.ts'
import { UsageStore } from './usage-store.ts'
import { UsageView } from './usage-view.ts'
import { UsageTable } from './usage-table.ts'

/**
 * The delay before a worker sends its first usage bucket to the primary process. The delay is short
 * because the primary can report a crashed worker's lost usage only if it knows that the bucket
 * existed.
 */
const FIRST_SEND_DELAY_MS = 2_000

/**
 * Meters the usage of tenants and endpoints per hour, and retains the counts for two weeks.
 *
 *     each process: UsageMeter ─▶ primary: UsageLedger ─▶ files, a second node, the database
 *                                 any node: UsageView ◀── every node's ledger, the database
 *
 * The unit of storage is the bucket: one process's counts for one hour. Only that process writes to
 * it, and counts only increase, so copies never conflict: the copy with the higher sum is the newer
 * one. A total uses the newest copy of each bucket, so nothing is counted twice.
 *
 * Counts can be lost. A crashed process loses up to a minute of counts, and a whole bucket is lost
 * if all of its copies are lost. The API reports known losses as gaps.
 */
export const usage = defineFeature({
  operations: USAGE_OPERATIONS,
  build: (node, primary) => {
    const { nodeId, config, table, calls } = node
    const logger = node.logger.child('usage')
    const directory = config.stateDir === '' ? '' : join(config.stateDir, 'usage')
    const store = new UsageStore({ directory, logger })
    const database = primary?.database && new UsageTable(primary.database)
    const getGcWatermarkMs = () => node.records.gcWatermarkMs
    const deletedTenants = node.tenants.deleted
    const ledger =
      primary &&
      new UsageLedger({
        nodeId,
        table,
        calls,
        store,
        database,
        deletedTenants,
        getGcWatermarkMs,
        logger,
      })
    const meter = new UsageMeter()
    deletedTenants.watchReuse((tenantId, atMs) => meter.restartTenant(tenantId, atMs))
    const reporter = createMeterReporter(node, meter)
    if (primary === undefined) setTimeout(() => void reporter.send(), FIRST_SEND_DELAY_MS).unref()
    const view = new UsageView(table, calls, deletedTenants, database)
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

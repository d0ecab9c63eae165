import { join } from 'node:path'
import { defineFeature } from '../feature.ts'
import { UsageLedger, countsFor } from './usage-ledger.ts'
import { UsageMeter } from './usage-meter.ts'
import { USAGE_OPERATIONS } from './usage-operations.ts'
import { UsageStore } from './usage-store.ts'
import { UsageView } from './usage-view.ts'
import { UsageTable } from './usage-table.ts'

/** A worker makes its bucket known when it serves, so that its death leaves a named gap. */
const FIRST_SEND_MS = 2_000

/**
 * Counts what tenants and endpoints use, by the hour.
 *
 *     each process: UsageMeter ─▶ primary: UsageLedger ─▶ files, a second node, the database
 *                                 any node: UsageView ◀── the ledgers of all, the database
 *
 * A bucket has one writer and its counts only grow: of two copies the one with the higher sum is
 * newer.
 */
export const usage = defineFeature({
  operations: USAGE_OPERATIONS,
  build: (node, primary) => {
    const { nodeId, config, table, calls } = node
    const logger = node.logger.child('usage')
    const folder = config.stateDir === '' ? '' : join(config.stateDir, 'usage')
    const store = new UsageStore({ folder, logger })
    const database = primary?.database && new UsageTable(primary.database)
    const ledger = primary && new UsageLedger({ nodeId, table, calls, store, database, logger })
    const meter = new UsageMeter()
    const counts = countsFor(node, meter)
    if (primary === undefined) setTimeout(() => void counts.send(), FIRST_SEND_MS).unref()
    const view = new UsageView(table, calls, database)
    return {
      read: async (search) => view.read(search),
      handlers: [counts.handler, ...(ledger?.handlers ?? [])],
      watcher: meter,
      tunnelOpened: (tenantId, endpointId) => meter.tunnelOpened(tenantId, endpointId),
      load: async () => ledger?.load(),
      restore: async () => ledger?.restore(),
      flush: async () => (ledger === undefined ? counts.end() : ledger.close()),
    }
  },
})

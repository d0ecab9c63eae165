import { setImmediate as nextTurn } from 'node:timers/promises'
import { ApiError } from '../../admin/api/api-error.ts'
import { RECORD_BYTES_MAX } from '../../state/records/store/record-set.ts'
import { formatRecordId, type SharedRecord } from '../../state/records/store/record.ts'
import { encryptRecords } from '../../state/records/store/sealed-records.ts'
import { definePrimaryFeature, type NodeServices } from '../feature.ts'
import {
  BACKUP_OPERATIONS,
  type ExportedDocument,
  type ImportedDocument,
} from './backup-operations.ts'
import { SortedRecordIds } from './sorted-record-ids.ts'

const STARTING_MESSAGE = 'the node is starting and may lack records; ask again when it is ready'
const PAGE_BYTES = 1024 * 1024
/** How many IDs to index, or to look up for a page, before yielding to the event loop. */
const IDS_PER_BATCH_MAX = 5_000
/** How long the sorted index is cached after the last page was requested. */
const INDEX_TTL_MS = 60_000

/**
 * Exports and imports records of all kinds in batches. The client stores and encrypts the backup.
 */
class Backup {
  private readonly node: NodeServices
  /**
   * Whether the node has joined the cluster. The admin port opens earlier, when the node may still
   * be missing records.
   */
  private hasJoined = false
  /**
   * The sorted index, which exists only during an export. Once `indexReady` resolves, it contains
   * the ID of every record that has a value.
   */
  private index:
    | {
        readonly order: SortedRecordIds
        readonly indexReady: Promise<void>
        readonly end: NodeJS.Timeout
      }
    | undefined

  constructor(node: NodeServices) {
    this.node = node
    node.records.subscribe((records) => {
      if (this.index !== undefined) addToIndex(this.index.order, records)
    })
  }

  async start(): Promise<void> {
    this.hasJoined = true
  }

  /**
   * Returns one page of records. The cursor is the last ID of the previous page, so concurrent
   * writes never cause other records to be skipped, and any node can serve the next page.
   */
  async exportPage(afterCursor = '', encryptionKey?: string): Promise<ExportedDocument | ApiError> {
    if (!this.hasJoined) return new ApiError('unavailable', STARTING_MESSAGE)
    const records: SharedRecord[] = []
    let [byteLength, count] = [0, 0]
    for (const id of (await this.getSortedIds()).iterateAfter(afterCursor)) {
      const record = this.node.records.getActive(id)
      if (record !== undefined) {
        records.push(record)
        byteLength += Buffer.byteLength(JSON.stringify(record))
      }
      if (byteLength >= PAGE_BYTES || ++count === IDS_PER_BATCH_MAX) {
        return { ...this.buildPage(records, encryptionKey), next: formatRecordId(id) }
      }
    }
    return this.buildPage(records, encryptionKey)
  }

  async importBatch(
    rawRecords: readonly unknown[],
    shouldOverwrite: boolean,
  ): Promise<ImportedDocument | ApiError> {
    if (!this.hasJoined) return new ApiError('unavailable', STARTING_MESSAGE)
    const { records: store, tenants } = this.node
    // Cap each record's version counter at the current Unix time in ms. Later writes increment the
    // highest counter, so a huge counter in a backup file could otherwise cause an overflow.
    const records = this.parseRecords(rawRecords, Date.now())
    if (records instanceof ApiError) return records
    // A deleted tenant's devices and services would receive the traffic of its successor.
    const currentRecords = records.filter(
      (record) => record.counter >= tenants.deleted.getReusedAtMs(store.getTenantId(record)),
    )
    const {
      records: restoredRecords,
      skipped,
      ...writeResult
    } = await store.restore(currentRecords, shouldOverwrite)
    const knownKinds = new Set(store.getStats().kinds.map(({ kind }) => kind))
    return {
      restored: restoredRecords.length,
      unchanged: skipped.unchanged,
      changed_since: skipped.changed,
      deleted_since: skipped.deleted + records.length - currentRecords.length,
      expired: skipped.expired,
      unknown_kinds: [...new Set(records.map(({ kind }) => kind))].filter(
        (kind) => !knownKinds.has(kind),
      ),
      ...writeResult,
    }
  }

  private async getSortedIds(): Promise<SortedRecordIds> {
    if (this.index === undefined) {
      const order = new SortedRecordIds()
      const end = setTimeout(() => (this.index = undefined), INDEX_TTL_MS).unref()
      this.index = { order, indexReady: buildIndex(order, this.node.records.all()), end }
    }
    const { order, indexReady, end } = this.index
    end.refresh()
    await indexReady
    return order
  }

  private buildPage(
    pageRecords: readonly SharedRecord[],
    encryptionKey: string | undefined,
  ): ExportedDocument {
    const { records: store } = this.node
    const privateRecords = pageRecords.filter((record) => store.hasPrivateKeys(record))
    const records = Array.from(
      pageRecords.filter((record) => !store.hasPrivateKeys(record)),
      (record) => ({ ...record }),
    )
    if (privateRecords.length === 0) return { records }
    if (encryptionKey === undefined) return { records, withheld: privateRecords.length }
    return { records, sealed: encryptRecords(privateRecords, encryptionKey) }
  }

  private parseRecords(
    rawRecords: readonly unknown[],
    counterMax: number,
  ): SharedRecord[] | ApiError {
    const records: SharedRecord[] = []
    for (const [index, item] of rawRecords.entries()) {
      const record = this.node.records.parse(item)
      if (record?.value === undefined)
        return new ApiError('invalid-request', `records[${index}] is malformed`)
      if (Buffer.byteLength(JSON.stringify(record.value)) > RECORD_BYTES_MAX) {
        return new ApiError(
          'too-large',
          `records[${index}] has more than ${RECORD_BYTES_MAX} bytes`,
        )
      }
      records.push({ ...record, counter: Math.min(record.counter, counterMax) })
    }
    return records
  }
}

async function buildIndex(order: SortedRecordIds, records: readonly SharedRecord[]): Promise<void> {
  for (let offset = 0; offset < records.length; offset += IDS_PER_BATCH_MAX) {
    await nextTurn()
    addToIndex(order, records.slice(offset, offset + IDS_PER_BATCH_MAX))
  }
}

function addToIndex(order: SortedRecordIds, records: readonly SharedRecord[]): void {
  for (const record of records) if (record.value !== undefined) order.add(record)
}

export const backup = definePrimaryFeature({
  operations: BACKUP_OPERATIONS,
  build: (node) => new Backup(node),
})

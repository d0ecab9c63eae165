import { ApiError } from '../../admin/api/operation.ts'
import { RECORD_BYTES_MAX } from '../../records/record-set.ts'
import { idOf, type SharedRecord } from '../../records/record.ts'
import { sealRecords } from '../../records/sealed-records.ts'
import { definePrimaryFeature, type NodeServices } from '../feature.ts'
import {
  BACKUP_OPERATIONS,
  type ExportedDocument,
  type ImportedDocument,
} from './backup-operations.ts'

const STARTING = 'the node is starting and may lack records; ask again when it is ready'
const PAGE_BYTES = 1024 * 1024

/** Reads and writes the records of all kinds in parts; the caller keeps and seals the backup. */
class Backup {
  private readonly node: NodeServices
  /** The admin port opens earlier, when the node may lack records. */
  private hasJoined = false

  constructor(node: NodeServices) {
    this.node = node
  }

  async start(): Promise<void> {
    this.hasJoined = true
  }

  /** In the order of their ids, so that writes between two pages make no other record slip. */
  exportPage(after = '', sealKey?: string): ExportedDocument | ApiError {
    if (!this.hasJoined) return new ApiError(503, STARTING)
    const nowMs = Date.now()
    const rest = this.node.records
      .all()
      .filter(({ value, expiresAtMs = Infinity }) => value !== undefined && expiresAtMs > nowMs)
      .map((record) => ({ id: idOf(record), record }))
      .filter(({ id }) => id > after)
      .sort((a, b) => (a.id < b.id ? -1 : 1))
    const records: SharedRecord[] = []
    let byteLength = 0
    for (const { id, record } of rest) {
      records.push(record)
      byteLength += Buffer.byteLength(JSON.stringify(record))
      if (byteLength >= PAGE_BYTES) return { ...this.pageOf(records, sealKey), next: id }
    }
    return this.pageOf(records, sealKey)
  }

  async importBatch(
    sent: readonly unknown[],
    overwrites: boolean,
  ): Promise<ImportedDocument | ApiError> {
    if (!this.hasJoined) return new ApiError(503, STARTING)
    const { records: store } = this.node
    // All later writes count on from the highest counter: a file must not use the counters up.
    const records = this.read(sent, Date.now())
    if (records instanceof ApiError) return records
    const { records: taken, skipped, ...written } = await store.restore(records, overwrites)
    const known = new Set(store.readings().kinds.map(({ kind }) => kind))
    return {
      restored: taken.length,
      unchanged: skipped.unchanged,
      changed_since: skipped.changed,
      deleted_since: skipped.deleted,
      expired: skipped.expired,
      unknown_kinds: [...new Set(records.map(({ kind }) => kind))].filter((one) => !known.has(one)),
      ...written,
    }
  }

  private pageOf(all: readonly SharedRecord[], sealKey: string | undefined): ExportedDocument {
    const { records: store } = this.node
    const hidden = all.filter((one) => store.hasPrivateKeys(one))
    const records = Array.from(
      all.filter((one) => !store.hasPrivateKeys(one)),
      (one) => ({ ...one }),
    )
    if (hidden.length === 0) return { records }
    if (sealKey === undefined) return { records, withheld: hidden.length }
    return { records, sealed: sealRecords(hidden, sealKey) }
  }

  private read(sent: readonly unknown[], counterMax: number): SharedRecord[] | ApiError {
    const records: SharedRecord[] = []
    for (const [index, item] of sent.entries()) {
      const record = this.node.records.parse(item)
      if (record?.value === undefined) return new ApiError(400, `records[${index}] is malformed`)
      if (Buffer.byteLength(JSON.stringify(record.value)) > RECORD_BYTES_MAX) {
        return new ApiError(413, `records[${index}] has more than ${RECORD_BYTES_MAX} bytes`)
      }
      records.push({ ...record, counter: Math.min(record.counter, counterMax) })
    }
    return records
  }
}

export const backup = definePrimaryFeature({
  operations: BACKUP_OPERATIONS,
  build: (node) => new Backup(node),
})

import { isPriority, isWeight, type ListenerShare } from '../../../announcement/listener-share.ts'
import { ApiError } from '../../admin/api/operation.ts'
import type {
  ClearedShareDocument,
  SetShareDocument,
  ShareDocument,
  ShareRequest,
  SharesDocument,
} from './share-operations.ts'
import type { RecordValue, SharedRecord } from '../../records/record.ts'
import type { RecordStore } from '../../records/record-store.ts'
import { writeRecord } from '../../admin/api/write-record.ts'

export interface ListenerSharesOptions {
  readonly records: RecordStore
  /** Tells this node what counts for a listener; undefined: what the listener asks for. */
  readonly enforce: (listenerId: string, share: Partial<ListenerShare> | undefined) => void
}

/** Listeners have new ids after a restart, so that old records would add up for ever. */
const KEPT_MS = 365 * 86_400_000

/** Operators set the weights and priorities of listeners on any node; each node enforces them. */
export class ListenerShares {
  private readonly options: ListenerSharesOptions

  constructor(options: ListenerSharesOptions) {
    const { records, enforce } = options
    this.options = options
    records.onChange((kind, listenerId) => {
      if (kind !== 'share') return
      const value = records.get('share', listenerId)?.value
      enforce(listenerId, value === undefined ? undefined : shareOf(value))
    })
  }

  list(): SharesDocument {
    return { shares: this.options.records.list('share').map(documentOf) }
  }

  async set(listenerId: string, share: ShareRequest): Promise<SetShareDocument | ApiError> {
    const { records } = this.options
    const sinceMs = Date.now()
    const expiresAtMs = sinceMs + KEPT_MS
    const written = await writeRecord(records, () =>
      records.put('share', listenerId, { sinceMs, ...share }, { expiresAtMs }),
    )
    return written instanceof ApiError
      ? written
      : { until: new Date(expiresAtMs).toISOString(), ...written }
  }

  async clear(listenerId: string): Promise<ClearedShareDocument | ApiError | undefined> {
    const { records } = this.options
    if (records.get('share', listenerId) === undefined) return undefined
    return writeRecord(records, () => records.delete('share', listenerId))
  }
}

/** Values come from other nodes, of later versions, too. */
function shareOf({ weight, priority }: RecordValue): Partial<ListenerShare> {
  return { ...(isWeight(weight) && { weight }), ...(isPriority(priority) && { priority }) }
}

function documentOf({ key, value = {}, expiresAtMs = 0 }: SharedRecord): ShareDocument {
  return {
    listener_id: key,
    ...shareOf(value),
    since: new Date(Number(value['sinceMs'])).toISOString(),
    until: new Date(expiresAtMs).toISOString(),
  }
}

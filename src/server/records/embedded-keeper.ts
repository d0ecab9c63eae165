import { describeError } from '../../std/errors.ts'
import { shaped } from '../../std/shape.ts'
import { type Call, type Caller, defineCall, handler } from '../calls/call.ts'
import { type Kept, type RecordKeeper, type Written, writtenOf } from './record-keeper.ts'
import { RecordError } from './record-set.ts'
import type { RecordSharing, SharingHost } from './record-sharing.ts'
import { type RecordId, type SharedRecord, isNewerThan } from './record.ts'

const NOT_SAVED =
  'the change is in force, but no disk has taken it: see the log of the node, which keeps trying'

/** The coordinator waits for its disk and for the other nodes. */
const SWAP_TIMEOUT_MS = 10_000

/** Asks the coordinator for its version of a record, and its time. */
const READ = defineCall<RecordId, { readonly record?: unknown; readonly nowMs: number }>({
  name: 'records.read',
  parse: shaped({ kind: 'text', key: 'text' }),
  needsSecret: true,
  merge: 'primary',
})

/** Asks the coordinator to write a record, unless it has a newer one than the caller has seen. */
const SWAP = defineCall<
  { readonly record: object; readonly seen?: object | undefined },
  Written | null
>({
  name: 'records.swap',
  parse: shaped({ record: 'object', seen: 'object?' }),
  needsSecret: true,
  merge: 'primary',
})

export interface EmbeddedKeeperOptions {
  readonly nodeId: string
  readonly calls: Caller
  /** The id of the node that decides conditional writes. */
  readonly coordinator: () => string
  readonly hasDisk: boolean
  readonly nowMs: () => number
  readonly host: Pick<SharingHost, 'set' | 'parse' | 'take'>
  readonly sharing: Pick<RecordSharing, 'push'>
}

/**
 * The nodes keep the records themselves. A write is in force at once, and goes to the disk and to
 * the other nodes side by side. One coordinating node decides conditional writes, so each side of
 * a partition decides for itself.
 */
export class EmbeddedKeeper implements RecordKeeper {
  readonly handlers = [
    handler(READ, ({ kind, key }) => {
      const { host, nowMs } = this.options
      return { record: host.set.latest(kind, key), nowMs: nowMs() }
    }),
    handler(SWAP, async (sent) => {
      const { host, nodeId, coordinator } = this.options
      const record = host.parse(sent.record)
      if (record === undefined) throw new Error('the record is malformed')
      if (coordinator() !== nodeId) throw new Error('another node coordinates')
      // No wait between this comparison and the write.
      if (isNewerThan(host.set.latest(record.kind, record.key), host.parse(sent.seen))) return null
      const { durable, missing_nodes: missing = [] } = await this.write(() => [record])
      return writtenOf(durable, missing)
    }),
  ]
  private readonly options: EmbeddedKeeperOptions

  constructor(options: EmbeddedKeeperOptions) {
    this.options = options
  }

  async write(draft: () => readonly SharedRecord[]): Promise<Kept> {
    const { host, sharing, hasDisk } = this.options
    const records = draft()
    const [durable, { isSaved, missing }] = await Promise.all([
      host.take(records, false),
      sharing.push(records),
    ])
    if (hasDisk && !durable && !isSaved) throw new RecordError('not-saved', NOT_SAVED)
    return { records, ...writtenOf(durable, missing) }
  }

  async refresh({ kind, key }: RecordId): Promise<number> {
    const { host } = this.options
    const { record: sent, nowMs } = await this.ask(READ, { kind, key })
    const record = host.parse(sent)
    if (record !== undefined) void host.take([record])
    return nowMs
  }

  async swap(record: SharedRecord, seen: SharedRecord | undefined): Promise<Written | undefined> {
    const written = await this.ask(SWAP, { record, seen }, SWAP_TIMEOUT_MS)
    if (written === null) return undefined
    const durable = await this.options.host.take([record], false)
    const missing = (written.missing_nodes ?? []).filter(({ id }) => id !== this.options.nodeId)
    return writtenOf(durable, missing)
  }

  private async ask<Body, Result>(
    call: Call<Body, Result>,
    body: Body,
    timeoutMs?: number,
  ): Promise<Result> {
    const { calls, coordinator } = this.options
    const id = coordinator()
    return calls.call(id, call, body, timeoutMs).catch((cause: unknown) => {
      const text = `the coordinating node ${id} has not confirmed this: ${describeError(cause)}`
      throw new RecordError('not-confirmed', text, { cause })
    })
  }
}

import { AsyncLocalStorage } from 'node:async_hooks'
import { isDeepStrictEqual } from 'node:util'
import type { SharedRecord } from './record.ts'

type RecordContent = Pick<SharedRecord, 'value' | 'expiresAtMs'>

/** A write to one record. `before` is undefined for a creation, and `after` for a deletion. */
export interface RecordWrite {
  readonly kind: string
  readonly key: string
  /** See `RecordKind.auditedFields`. */
  readonly auditedFields: readonly string[]
  readonly before: RecordContent | undefined
  readonly after: RecordContent | undefined
}

interface WriteTrackerOptions {
  readonly getActive: (id: Pick<SharedRecord, 'kind' | 'key'>) => SharedRecord | undefined
  /** Like `getActive`, but applies `RecordKind.getEffectiveValue`. */
  readonly getEffective: (id: Pick<SharedRecord, 'kind' | 'key'>) => RecordContent | undefined
  readonly getAuditedFields: (kind: string) => readonly string[]
}

/**
 * Attributes record writes to the task that made them, such as an admin request. It follows the
 * async context, so the code that writes needs no knowledge of the audit log.
 */
export class WriteTracker {
  private readonly options: WriteTrackerOptions
  private readonly context = new AsyncLocalStorage<symbol>()
  private readonly writesByTask = new Map<symbol | undefined, RecordWrite[]>()

  constructor(options: WriteTrackerOptions) {
    this.options = options
  }

  /** Runs `task`, and returns its result and the writes that it completed. */
  async collect<Result>(
    task: () => Promise<Result>,
  ): Promise<{ result: Result; writes: readonly RecordWrite[] }> {
    const id = Symbol('task')
    const writes: RecordWrite[] = []
    this.writesByTask.set(id, writes)
    try {
      return { result: await this.context.run(id, task), writes }
    } finally {
      this.writesByTask.delete(id)
      // Before Node 24, an enabled context slows down every promise, also on the data path.
      if (this.writesByTask.size === 0) this.context.disable()
    }
  }

  /**
   * Runs a backend write. `write` passes its drafts to `onDrafts` before each attempt, and resolves
   * with undefined if it wrote nothing.
   */
  async track<Result>(
    write: (onDrafts: (drafts: readonly SharedRecord[]) => void) => Promise<Result>,
  ): Promise<Result> {
    const writes = this.writesByTask.get(this.context.getStore())
    if (writes === undefined) return write(() => {})
    const { getActive, getEffective, getAuditedFields } = this.options
    const attempted = new Map<string, RecordWrite>()
    try {
      const result = await write((drafts) => {
        for (const draft of drafts) {
          const { kind, key } = draft
          const id = `${kind} ${key}`
          // A retry may already see the value of the first attempt.
          const { before } = attempted.get(id) ?? { before: getEffective(draft) }
          const after = draft.value === undefined ? undefined : draft
          attempted.set(id, { kind, key, auditedFields: getAuditedFields(kind), before, after })
        }
      })
      if (result !== undefined) for (const entry of attempted.values()) writes.push(entry)
      return result
    } catch (error) {
      // A write that no disk has confirmed can still be in effect.
      for (const entry of attempted.values()) {
        if (isDeepStrictEqual(getActive(entry)?.value, entry.after?.value)) writes.push(entry)
      }
      throw error
    }
  }
}

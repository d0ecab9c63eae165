import type { PikoError } from './connect/piko-error.ts'

/** A queued item, which is destroyed if it is never accepted. */
interface Destroyable {
  destroy(): void
}

/** A pending `next()` call on an iterator. */
interface PendingRead<T> {
  readonly resolve: (result: IteratorResult<T, undefined>) => void
  readonly reject: (reason: PikoError) => void
}

/** Maximum number of queued connections. Matches a typical operating system's listen backlog. */
const BACKLOG_MAX = 1_024

/**
 * A listener's accept backlog. Holds either connections that the application has not accepted yet
 * or readers waiting for one, never both.
 *
 *     push ──▶ [ backlog ] ──▶ iterate, takeAll        beyond BACKLOG_MAX: destroyed
 */
export class AcceptQueue<T extends Destroyable> {
  private readonly backlog: T[] = []
  private readonly pendingReads: PendingRead<T>[] = []
  private iteratorCount = 0
  private closeState: { readonly reason: PikoError | undefined } | undefined

  /** Number of queued items. */
  get size(): number {
    return this.backlog.length
  }

  /**
   * True while a `for await` loop is consuming the queue. If the queue closes with an error, that
   * loop throws it.
   */
  get hasIterator(): boolean {
    return this.iteratorCount > 0
  }

  push(item: T): void {
    const pendingRead = this.pendingReads.shift()
    if (pendingRead !== undefined) pendingRead.resolve({ done: false, value: item })
    else if (this.closeState === undefined && this.backlog.length < BACKLOG_MAX)
      this.backlog.push(item)
    else item.destroy()
  }

  /** Removes an item that closed while it was queued. */
  remove(item: T): void {
    const index = this.backlog.indexOf(item)
    if (index >= 0) this.backlog.splice(index, 1)
  }

  /** Removes and returns all queued items. */
  takeAll(): T[] {
    return this.backlog.splice(0)
  }

  /** Destroys the queued items and ends all iterators, with `reason` as their error if given. */
  close(reason?: PikoError): void {
    this.closeState ??= { reason }
    for (const item of this.backlog.splice(0)) item.destroy()
    this.endReaders(this.closeState.reason)
  }

  /** Rejects the readers that are currently waiting. */
  rejectReaders(reason: PikoError): void {
    this.endReaders(reason)
  }

  /**
   * Returns an async iterator over the queue. Each `next()` throws the error from `getError`, if
   * there is one.
   */
  iterate(getError: () => PikoError | undefined): AsyncIterator<T, undefined> {
    this.iteratorCount += 1
    let isIterating = true
    const finish = (): void => {
      if (isIterating) this.iteratorCount -= 1
      isIterating = false
    }
    return {
      next: async () => {
        const failure = getError()
        if (failure !== undefined) throw failure
        return this.next()
      },
      return: async () => {
        finish()
        return { done: true, value: undefined }
      },
    }
  }

  private async next(): Promise<IteratorResult<T, undefined>> {
    const value = this.backlog.shift()
    if (value !== undefined) return { done: false, value }
    if (this.closeState?.reason !== undefined) throw this.closeState.reason
    if (this.closeState !== undefined) return { done: true, value: undefined }
    return new Promise((resolve, reject) => {
      this.pendingReads.push({ resolve, reject })
    })
  }

  private endReaders(reason: PikoError | undefined): void {
    for (const { resolve, reject } of this.pendingReads.splice(0)) {
      if (reason === undefined) resolve({ done: true, value: undefined })
      else reject(reason)
    }
  }
}

import type { PikoError } from './connect/piko-error.ts'

/** A queued item, which is destroyed if it is never accepted. */
interface Waiting {
  destroy(): void
}

/** A pending `next()` call on an iterator. */
interface Reader<T> {
  readonly resolve: (result: IteratorResult<T, undefined>) => void
  readonly reject: (reason: PikoError) => void
}

/** Matches a typical operating system's listen backlog. */
const WAITING_MAX = 1_024

/**
 * A listener's accept backlog. Holds either connections that the application has not accepted yet
 * or readers waiting for one, never both.
 *
 *     push ──▶ [ backlog ] ──▶ iterate, takeAll        beyond BACKLOG_MAX: destroyed
 */
export class AcceptQueue<T extends Waiting> {
  private readonly waiting: T[] = []
  private readonly readers: Reader<T>[] = []
  private iterators = 0
  private end: { readonly reason: PikoError | undefined } | undefined

  /** Number of queued items. */
  get size(): number {
    return this.waiting.length
  }

  /** True while a loop is iterating over the queue. That loop will see the close reason. */
  get isIterated(): boolean {
    return this.iterators > 0
  }

  push(item: T): void {
    const reader = this.readers.shift()
    if (reader !== undefined) reader.resolve({ done: false, value: item })
    else if (this.end === undefined && this.waiting.length < WAITING_MAX) this.waiting.push(item)
    else item.destroy()
  }

  /** Removes an item that closed while it was queued. */
  remove(item: T): void {
    const index = this.waiting.indexOf(item)
    if (index >= 0) this.waiting.splice(index, 1)
  }

  /** Removes and returns all queued items. */
  takeAll(): T[] {
    return this.waiting.splice(0)
  }

  /** Destroys the queued items and ends all iterators, with `reason` as their error if given. */
  close(reason?: PikoError): void {
    this.end ??= { reason }
    for (const item of this.waiting.splice(0)) item.destroy()
    this.endReaders(this.end.reason)
  }

  /** Rejects the readers that are currently waiting. */
  rejectReaders(reason: PikoError): void {
    this.endReaders(reason)
  }

  /**
   * Returns an iterator. Each `next()` first calls `getError`, and throws its result if there is
   * one.
   */
  iterate(obstacle: () => PikoError | undefined): AsyncIterator<T, undefined> {
    this.iterators += 1
    let isOpen = true
    const finish = (): void => {
      if (isOpen) this.iterators -= 1
      isOpen = false
    }
    return {
      next: async () => {
        const failure = obstacle()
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
    const value = this.waiting.shift()
    if (value !== undefined) return { done: false, value }
    if (this.end?.reason !== undefined) throw this.end.reason
    if (this.end !== undefined) return { done: true, value: undefined }
    return new Promise((resolve, reject) => {
      this.readers.push({ resolve, reject })
    })
  }

  private endReaders(reason: PikoError | undefined): void {
    for (const { resolve, reject } of this.readers.splice(0)) {
      if (reason === undefined) resolve({ done: true, value: undefined })
      else reject(reason)
    }
  }
}

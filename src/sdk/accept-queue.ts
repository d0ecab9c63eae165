import type { PikoError } from './connect/piko-error.ts'

/** Something that waits to be accepted, and can be refused. */
interface Waiting {
  destroy(): void
}

/** A pending `next` of an iterator. */
interface Reader<T> {
  readonly resolve: (result: IteratorResult<T, undefined>) => void
  readonly reject: (reason: PikoError) => void
}

/** The usual limit of an operating system for connections that wait at a listening socket. */
const WAITING_MAX = 1_024

/**
 * Connections that the program has not accepted yet, or readers that wait for one; never both.
 *
 *     push ──▶ [ waiting ] ──▶ iterate, takeAll        more than WAITING_MAX: destroyed
 */
export class AcceptQueue<T extends Waiting> {
  private readonly waiting: T[] = []
  private readonly readers: Reader<T>[] = []
  private iterators = 0
  private end: { readonly reason: PikoError | undefined } | undefined

  /** How many items wait. */
  get size(): number {
    return this.waiting.length
  }

  /** Whether a loop over the items runs, and therefore learns how they end. */
  get isIterated(): boolean {
    return this.iterators > 0
  }

  push(item: T): void {
    const reader = this.readers.shift()
    if (reader !== undefined) reader.resolve({ done: false, value: item })
    else if (this.end === undefined && this.waiting.length < WAITING_MAX) this.waiting.push(item)
    else item.destroy()
  }

  /** Removes an item that has ended while it waited. */
  remove(item: T): void {
    const index = this.waiting.indexOf(item)
    if (index >= 0) this.waiting.splice(index, 1)
  }

  /** Removes and returns all items that wait. */
  takeAll(): T[] {
    return this.waiting.splice(0)
  }

  /** Ends all iterators, with an error if there is a reason, and destroys the items that wait. */
  close(reason?: PikoError): void {
    this.end ??= { reason }
    for (const item of this.waiting.splice(0)) item.destroy()
    this.endReaders(this.end.reason)
  }

  /** Fails the readers that wait now. */
  rejectReaders(reason: PikoError): void {
    this.endReaders(reason)
  }

  /** `obstacle` returns the error of a step when the items go elsewhere. */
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

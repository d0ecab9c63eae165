/** Reports closed connections, batched into one message per event-loop iteration. */
export class ClosedConnectionReporter {
  private readonly send: (ids: readonly number[]) => void
  private ids: number[] = []

  constructor(send: (ids: readonly number[]) => void) {
    this.send = send
  }

  add(id: number): void {
    if (this.ids.length === 0) setImmediate(() => this.flush())
    this.ids.push(id)
  }

  private flush(): void {
    const { ids } = this
    this.ids = []
    this.send(ids)
  }
}

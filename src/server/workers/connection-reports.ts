/** Reports closed connections, batched into one message per event-loop iteration. */
export class ConnectionReports {
  private readonly tell: (ids: readonly number[]) => void
  private ids: number[] = []

  constructor(tell: (ids: readonly number[]) => void) {
    this.tell = tell
  }

  ended(id: number): void {
    if (this.ids.length === 0) setImmediate(() => this.flush())
    this.ids.push(id)
  }

  private flush(): void {
    const { ids } = this
    this.ids = []
    this.tell(ids)
  }
}

/** A monotonic counter. The value is a plain field, so an increment is a single addition. */
export class Counter {
  value = 0

  inc(by = 1): void {
    this.value += by
  }
}

/** A monotonic counter. The value is a plain field, so an increment is a single addition. */
export class Counter {
  value = 0

  inc(amount = 1): void {
    this.value += amount
  }
}

/** A value is kept this many times as long as it took to make: making takes 1 % of the time. */
const SPACING = 100
const AGE_MAX_MS = 15_000

/** Returns a function that gives the result of `make`: nearly always a fresh one if it is cheap. */
export function cachedByCost<Value>(make: () => Value): () => Value {
  let last: { readonly value: Value; readonly untilMs: number } | undefined
  return () => {
    const beganMs = performance.now()
    if (last !== undefined && beganMs < last.untilMs) return last.value
    const value = make()
    const keptMs = Math.min(AGE_MAX_MS, SPACING * (performance.now() - beganMs))
    last = { value, untilMs: beganMs + keptMs }
    return value
  }
}

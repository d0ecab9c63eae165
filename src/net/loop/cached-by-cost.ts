/** The TTL is this multiple of the computation time, so computing takes at most 1 % of the time. */
const SPACING = 100
const AGE_MAX_MS = 15_000

/** Memoizes `compute` with a TTL proportional to its cost. Cheap values are almost always fresh. */
export function cachedByCost<Value>(make: () => Value): () => Value {
  let last: { readonly value: Value; readonly expiresAtMs: number } | undefined
  return () => {
    const beganMs = performance.now()
    if (last !== undefined && beganMs < last.expiresAtMs) return last.value
    const value = make()
    const keptMs = Math.min(AGE_MAX_MS, SPACING * (performance.now() - beganMs))
    last = { value, expiresAtMs: beganMs + keptMs }
    return value
  }
}

/**
 * The cache TTL is this multiple of the computation time, which caps recomputation at 1 % of CPU
 * time.
 */
const TTL_FACTOR = 100
const TTL_MAX_MS = 15_000

/** Memoizes `compute` with a TTL proportional to its cost. Cheap values are almost always fresh. */
export function memoizeByCost<Value>(compute: () => Value): () => Value {
  let cached: { readonly value: Value; readonly expiresAtMs: number } | undefined
  return () => {
    const startMs = performance.now()
    if (cached !== undefined && startMs < cached.expiresAtMs) return cached.value
    const value = compute()
    const ttlMs = Math.min(TTL_MAX_MS, TTL_FACTOR * (performance.now() - startMs))
    cached = { value, expiresAtMs: startMs + ttlMs }
    return value
  }
}

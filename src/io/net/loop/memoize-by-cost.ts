/**
 * The cache TTL is this multiple of the computation time, which caps recomputation at 1 % of CPU
 * time.
 */
const TTL_FACTOR = 100
const TTL_MAX_MS = 15_000

/** Memoizes `compute` with a TTL proportional to its cost. Cheap values are almost always fresh. */
export function memoizeByCost<Value>(compute: () => Value): () => Value {
  let cacheEntry: { readonly value: Value; readonly expiresAtMs: number } | undefined
  return () => {
    const startMs = performance.now()
    if (cacheEntry !== undefined && startMs < cacheEntry.expiresAtMs) return cacheEntry.value
    const value = compute()
    const ttlMs = Math.min(TTL_MAX_MS, TTL_FACTOR * (performance.now() - startMs))
    cacheEntry = { value, expiresAtMs: startMs + ttlMs }
    return value
  }
}

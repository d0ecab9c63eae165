/**
 * Merges objects into a new one, like `{ ...a, ...b }`, skipping parts that are `false`. The keys
 * must be trusted. Use it in hot code: on Node 20, a literal that starts with a spread and then
 * gains properties creates new hidden classes every time, which is five times as slow.
 */
export function mergeObjects<Value>(
  ...parts: readonly (Readonly<Record<string, Value>> | false)[]
): Record<string, Value> {
  return Object.assign({}, ...parts) as Record<string, Value>
}

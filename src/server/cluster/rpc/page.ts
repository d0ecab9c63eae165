import { compareNaturally } from '#std/natural-order.ts'
import { tryParseJson } from '#std/shape.ts'

/** One page of a sorted list, with the cursor for the next page. */
export interface Page<Item> {
  readonly items: readonly Item[]
  /** The cursor for the next page. Undefined on the last page. */
  readonly next: string | undefined
}

/** An item's sort key. Items are ordered by the number, then by the string. */
export type SortKey = readonly [number: number, text: string]

export interface PageOptions<Item> {
  readonly getKey: (item: Item) => SortKey
  readonly limit: number
  /** The `next` value from the previous page. */
  readonly cursor?: string | undefined
  /**
   * Compares the string parts of two keys. Defaults to natural order, so `pump-2` precedes
   * `pump-10`.
   */
  readonly compareStrings?: (a: string, b: string) => number
}

/**
 * Returns the sorted page of items after the cursor (keyset pagination). The cursor is the key of
 * the last item, so items added or removed between pages do not shift the others.
 */
export function paginate<Item>(
  items: Iterable<Item>,
  { getKey, limit, cursor, compareStrings = compareNaturally }: PageOptions<Item>,
): Page<Item> {
  const compare = (a: SortKey, b: SortKey): number =>
    a[0] === b[0] ? compareStrings(a[1], b[1]) : a[0] - b[0]
  const afterKey = cursor === undefined ? undefined : decodeCursor(cursor)
  // Keep one item more than the limit to detect a next page. The rest of a long list is never
  // sorted.
  const keepCount = limit + 1
  let candidates: { readonly key: SortKey; readonly item: Item }[] = []
  let upperBound: SortKey | undefined
  for (const item of items) {
    const key = getKey(item)
    if (afterKey !== undefined && compare(key, afterKey) <= 0) continue
    if (upperBound !== undefined && compare(key, upperBound) >= 0) continue
    candidates.push({ key, item })
    if (candidates.length < 2 * keepCount) continue
    candidates = candidates.sort((a, b) => compare(a.key, b.key)).slice(0, keepCount)
    upperBound = candidates[limit]?.key
  }
  candidates.sort((a, b) => compare(a.key, b.key))
  const lastCandidate = candidates.length > limit ? candidates[limit - 1] : undefined
  return {
    items: candidates.slice(0, limit).map(({ item }) => item),
    next: lastCandidate === undefined ? undefined : encodeCursor(lastCandidate.key),
  }
}

function encodeCursor(key: SortKey): string {
  return Buffer.from(JSON.stringify(key)).toString('base64url')
}

/** Decodes a cursor. Returns undefined if it is invalid, which restarts from the first page. */
export function decodeCursor(cursor: string): SortKey | undefined {
  const key = tryParseJson(Buffer.from(cursor, 'base64url').toString())
  if (!Array.isArray(key)) return undefined
  const [number, text] = key as unknown[]
  return typeof number === 'number' && typeof text === 'string' ? [number, text] : undefined
}

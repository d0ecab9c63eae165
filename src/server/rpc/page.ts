import { compareNaturally } from '../../std/natural-order.ts'
import { jsonOf } from '../../std/shape.ts'

/** One page of a sorted list, with the cursor for the next page. */
export interface Page<Item> {
  readonly items: readonly Item[]
  /** The cursor for the next page. Undefined on the last page. */
  readonly next: string | undefined
}

/** An item's sort key. Items are ordered by the number, then by the string. */
export type SortKey = readonly [number: number, text: string]

export interface PageOptions<Item> {
  readonly keyOf: (item: Item) => SortKey
  readonly limit: number
  /** The `next` value from the previous page. */
  readonly cursor?: string | undefined
  /**
   * Compares the string parts of two keys. Defaults to natural order, so `pump-2` precedes
   * `pump-10`.
   */
  readonly compareTexts?: (a: string, b: string) => number
}

/**
 * Returns the sorted page of items after the cursor (keyset pagination). The cursor is the key of
 * the last item, so items added or removed between pages do not shift the others.
 */
export function pageOf<Item>(
  items: Iterable<Item>,
  { keyOf, limit, cursor, compareTexts = compareNaturally }: PageOptions<Item>,
): Page<Item> {
  const compare = (a: SortKey, b: SortKey): number =>
    a[0] === b[0] ? compareTexts(a[1], b[1]) : a[0] - b[0]
  const after = cursor === undefined ? undefined : readCursor(cursor)
  // Keep one item more than the limit to detect a next page. The rest of a long list is never
  // sorted.
  const wanted = limit + 1
  let found: { readonly key: SortKey; readonly item: Item }[] = []
  let end: SortKey | undefined
  for (const item of items) {
    const key = keyOf(item)
    if (after !== undefined && compare(key, after) <= 0) continue
    if (end !== undefined && compare(key, end) >= 0) continue
    found.push({ key, item })
    if (found.length < 2 * wanted) continue
    found = found.sort((a, b) => compare(a.key, b.key)).slice(0, wanted)
    end = found[limit]?.key
  }
  found.sort((a, b) => compare(a.key, b.key))
  const last = found.length > limit ? found[limit - 1] : undefined
  return {
    items: found.slice(0, limit).map(({ item }) => item),
    next: last === undefined ? undefined : cursorOf(last.key),
  }
}

function cursorOf(key: SortKey): string {
  return Buffer.from(JSON.stringify(key)).toString('base64url')
}

/** Decodes a cursor. Returns undefined if it is invalid, which restarts from the first page. */
function readCursor(cursor: string): SortKey | undefined {
  const key = jsonOf(Buffer.from(cursor, 'base64url').toString())
  if (!Array.isArray(key)) return undefined
  const [number, text] = key as unknown[]
  return typeof number === 'number' && typeof text === 'string' ? [number, text] : undefined
}

import { compareNaturally } from '../../std/natural-order.ts'
import { jsonOf } from '../../std/shape.ts'

/** Part of a sorted list, and where it goes on. */
export interface Page<Item> {
  readonly items: readonly Item[]
  /** Undefined at the end of the list. */
  readonly next: string | undefined
}

/** The place of an item in a list: it comes after all items whose number or text is smaller. */
export type SortKey = readonly [number: number, text: string]

export interface PageOptions<Item> {
  readonly keyOf: (item: Item) => SortKey
  readonly limit: number
  /** `next` of the page before. */
  readonly cursor?: string | undefined
  /** The order of the texts; by default `pump-2` precedes `pump-10`. */
  readonly compareTexts?: (a: string, b: string) => number
}

/**
 * The next items after the cursor, in order. The cursor is the key of the last item, so that items
 * that come or go between two pages shift no others.
 */
export function pageOf<Item>(
  items: Iterable<Item>,
  { keyOf, limit, cursor, compareTexts = compareNaturally }: PageOptions<Item>,
): Page<Item> {
  const compare = (a: SortKey, b: SortKey): number =>
    a[0] === b[0] ? compareTexts(a[1], b[1]) : a[0] - b[0]
  const after = cursor === undefined ? undefined : readCursor(cursor)
  // One more than the limit shows that the list goes on. The rest of a long list is not sorted.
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

/** A cursor that is none begins at the start. */
function readCursor(cursor: string): SortKey | undefined {
  const key = jsonOf(Buffer.from(cursor, 'base64url').toString())
  if (!Array.isArray(key)) return undefined
  const [number, text] = key as unknown[]
  return typeof number === 'number' && typeof text === 'string' ? [number, text] : undefined
}

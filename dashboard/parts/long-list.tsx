import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import { type Shown, useApp, useDocument } from '../app.ts'
import { countText } from './quantities.ts'

/** The initial row count: a few screens. Kept small because layout dominates a list's load time. */
const FIRST_ROWS = 40
/** How many rows each click on "Show more" adds. The API returns at most 1,000. */
const MORE_ROWS = 100
const ROWS_MAX = 1_000

/** Returns the number of rows to show, from the `rows` query parameter. */
export function useRowLimit(): number {
  const rows = Number.parseInt(useApp().router.route.value.query.get('rows') ?? '', 10)
  return rows > 0 ? Math.min(rows, ROWS_MAX) : FIRST_ROWS
}

/** Polls the first rows of a list with server-side search. Empty parameters are omitted. */
export function useLongList<Document>(
  path: string,
  search: Readonly<Record<string, string>>,
): Shown<Document> {
  const limit = String(useRowLimit())
  const given = Object.entries({ ...search, limit }).filter(([, value]) => value !== '')
  return useLastValue(useDocument<Document>(`${path}?${new URLSearchParams(given)}`, 3_000))
}

/** Keeps returning the previous result while a new search is loading. */
export function useLastValue<Document>(shown: Shown<Document>): Shown<Document> {
  const last = useRef(shown.value)
  last.current = shown.value ?? last.current
  return { ...shown, value: last.current }
}

/** The "Show more" button below a truncated list. */
export function MoreRows({ count, total }: { count: number; total: number }): JSX.Element | null {
  const { router } = useApp()
  if (count >= total) return null
  return (
    <p class="more">
      {count < ROWS_MAX ? (
        <button type="button" onClick={() => router.setQuery({ rows: String(count + MORE_ROWS) })}>
          Show more
        </button>
      ) : (
        `Showing the first ${countText(ROWS_MAX)}. Use the search to find the rest.`
      )}
    </p>
  )
}

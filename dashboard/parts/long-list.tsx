import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import { type DocumentState, useApp, useDocument } from '../app.ts'
import { formatCount } from './quantities.ts'

/**
 * The number of rows shown initially. It is small because browser layout dominates a list's load
 * time.
 */
const INITIAL_ROWS = 40
/** How many rows each click on "Show more" adds. The API returns at most 1,000. */
const ROWS_INCREMENT = 100
const ROWS_MAX = 1_000

/** Returns the number of rows to show, from the `rows` query parameter. */
export function useRowLimit(): number {
  const rowLimit = Number.parseInt(useApp().router.route.value.query.get('rows') ?? '', 10)
  return rowLimit > 0 ? Math.min(rowLimit, ROWS_MAX) : INITIAL_ROWS
}

/** Polls the first rows of a list with server-side search. Empty parameters are omitted. */
export function useLongList<Document>(
  path: string,
  searchParams: Readonly<Record<string, string>>,
): DocumentState<Document> {
  const limit = String(useRowLimit())
  const params = Object.entries({ ...searchParams, limit }).filter(([, value]) => value !== '')
  return useLastValue(useDocument<Document>(`${path}?${new URLSearchParams(params)}`, 3_000))
}

/** Keeps returning the previous result while a new search is loading. */
export function useLastValue<Document>(state: DocumentState<Document>): DocumentState<Document> {
  const lastValue = useRef(state.value)
  lastValue.current = state.value ?? lastValue.current
  return { ...state, value: lastValue.current }
}

/** The "Show more" button below a truncated list. */
export function MoreRows({ count, total }: { count: number; total: number }): JSX.Element | null {
  const { router } = useApp()
  if (count >= total) return null
  return (
    <p class="more">
      {count < ROWS_MAX ? (
        <button
          type="button"
          onClick={() => router.setQuery({ rows: String(count + ROWS_INCREMENT) })}
        >
          Show more
        </button>
      ) : (
        `Showing the first ${formatCount(ROWS_MAX)}. Use the search to find the rest.`
      )}
    </p>
  )
}

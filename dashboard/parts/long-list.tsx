import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import { type Shown, useApp, useDocument } from '../app.ts'
import { countText } from './quantities.ts'

/** A few screens. Their layout is the largest part of the time until a list shows. */
const FIRST_ROWS = 40
/** How many more rows come at each request. The API has a limit of 1,000. */
const MORE_ROWS = 100
const ROWS_MAX = 1_000

/** How many rows of its list the page shows. */
export function useRowLimit(): number {
  const rows = Number.parseInt(useApp().router.route.value.query.get('rows') ?? '', 10)
  return rows > 0 ? Math.min(rows, ROWS_MAX) : FIRST_ROWS
}

/** The first rows of a list that the server searches. Values that are '' are not sent. */
export function useLongList<Document>(
  path: string,
  search: Readonly<Record<string, string>>,
): Shown<Document> {
  const limit = String(useRowLimit())
  const given = Object.entries({ ...search, limit }).filter(([, value]) => value !== '')
  return useLastValue(useDocument<Document>(`${path}?${new URLSearchParams(given)}`, 3_000))
}

/** While another search runs, the result of the last one stays. */
export function useLastValue<Document>(shown: Shown<Document>): Shown<Document> {
  const last = useRef(shown.value)
  last.current = shown.value ?? last.current
  return { ...shown, value: last.current }
}

/** The way to the further rows of such a list. */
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
        `These are the first ${countText(ROWS_MAX)}. Search to find the others.`
      )}
    </p>
  )
}

import { useEffect, useLayoutEffect, useRef } from 'preact/hooks'
import type { JSX } from 'preact'

const DEBOUNCE_MS = 200

export interface SearchFieldProps {
  readonly label: string
  readonly value: string
  /** Called with the debounced input. */
  readonly onSearch: (text: string) => void
}

/** A debounced search box. The `/` key focuses it. */
export function SearchField({ label, value, onSearch }: SearchFieldProps): JSX.Element {
  const timer = useRef<number | undefined>(undefined)
  const field = useRef<HTMLInputElement>(null)
  useEffect(() => {
    // Following a link can change `value`. Don't overwrite the input while it has focus, because
    // `value` lags behind what the operator is typing.
    if (field.current !== null && field.current !== document.activeElement)
      field.current.value = value
  }, [value])
  // A pending search must not apply to the next page.
  useLayoutEffect(() => () => clearTimeout(timer.current), [])
  return (
    <input
      ref={field}
      type="search"
      aria-label={label}
      placeholder={label}
      defaultValue={value}
      spellcheck={false}
      onInput={({ currentTarget }) => {
        clearTimeout(timer.current)
        timer.current = window.setTimeout(() => onSearch(currentTarget.value.trim()), DEBOUNCE_MS)
      }}
    />
  )
}

import { useEffect, useRef } from 'preact/hooks'
import type { JSX } from 'preact'

const PAUSE_MS = 200

export interface SearchFieldProps {
  readonly label: string
  readonly value: string
  /** Called when the operator pauses typing. */
  readonly search: (text: string) => void
}

/** A text by which the server searches. `/` leads to it. */
export function SearchField({ label, value, search }: SearchFieldProps): JSX.Element {
  const timer = useRef<number | undefined>(undefined)
  const field = useRef<HTMLInputElement>(null)
  useEffect(() => {
    // A link may change the search. While the operator types, the field is ahead of the value.
    if (field.current !== null && field.current !== document.activeElement)
      field.current.value = value
  }, [value])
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
        timer.current = window.setTimeout(() => search(currentTarget.value.trim()), PAUSE_MS)
      }}
    />
  )
}

import type { Signal } from '@preact/signals'
import type { JSX } from 'preact'

export interface SelectProps<Value extends string> {
  readonly label: string
  readonly value: Value
  /** Maps each value to its display text. */
  readonly options: Readonly<Record<Value, string>>
  readonly onChange: (value: Value) => void
}

/** A dropdown with a fixed set of options. */
export function Select<Value extends string>(props: SelectProps<Value>): JSX.Element {
  const { label, value, options, onChange } = props
  return (
    <select
      aria-label={label}
      value={value}
      onChange={({ currentTarget }) => onChange(currentTarget.value as Value)}
    >
      {Object.entries<string>(options).map(([key, text]) => (
        <option key={key} value={key}>
          {text}
        </option>
      ))}
    </select>
  )
}

/** Reads its value from a signal, so it also works in a question, which is rendered only once. */
export function DurationSelect<Value extends string>({
  duration,
  options,
}: Pick<SelectProps<Value>, 'options'> & { readonly duration: Signal<Value> }): JSX.Element {
  const onChange = (value: Value): void => void (duration.value = value)
  return <Select label="Duration" value={duration.value} options={options} onChange={onChange} />
}

/**
 * Returns a query parameter's value if it is one of `options`, and `defaultValue` otherwise. URLs
 * can be edited by hand, so the value may be invalid.
 */
export function parseOption<Value extends string>(
  options: Readonly<Record<Value, string>>,
  value: string | null,
  defaultValue: Value,
): Value {
  return value !== null && Object.hasOwn(options, value) ? (value as Value) : defaultValue
}

import type { ComponentChildren, JSX } from 'preact'

export type PropertyEntry = readonly [name: string, value: ComponentChildren]

/** A list of name/value pairs. Entries without a value are omitted. */
export function PropertyList({
  entries,
}: {
  readonly entries: readonly PropertyEntry[]
}): JSX.Element {
  return (
    <dl class="facts">
      {entries
        .filter(([, value]) => value !== undefined && value !== '')
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  )
}

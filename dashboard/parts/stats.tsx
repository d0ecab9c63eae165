import type { JSX } from 'preact'

export interface Stat {
  readonly name: string
  readonly value: string
  /** A tooltip, for when the name alone doesn't explain the number. */
  readonly title?: string
  /** A link to the page with more detail. */
  readonly href?: string
}

/** Shows a row of summary statistics. */
export function Stats({ stats }: { readonly stats: readonly Stat[] }): JSX.Element {
  return (
    <dl class="figures">
      {stats.map(({ name, value, title, href }) => (
        <div key={name} title={title}>
          <dt class="label">{name}</dt>
          <dd>{href === undefined ? value : <a href={href}>{value}</a>}</dd>
        </div>
      ))}
    </dl>
  )
}

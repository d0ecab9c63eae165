import type { JSX } from 'preact'
import { PropertyList } from './property-list.tsx'

interface HeaderListProps {
  readonly title: string
  readonly headers: Readonly<Record<string, readonly string[]>>
}

/** Lists request or response headers. */
export function HeaderList({ title, headers }: HeaderListProps): JSX.Element {
  return (
    <div>
      <h3>{title}</h3>
      <PropertyList
        entries={Object.entries(headers).map(([name, values]) => [name, values.join(', ')])}
      />
    </div>
  )
}

import type { JSX } from 'preact'
import { Facts } from './facts.tsx'

interface HeaderFieldsProps {
  readonly title: string
  readonly fields: Readonly<Record<string, readonly string[]>>
}

/** Lists request or response headers. */
export function HeaderFields({ title, fields }: HeaderFieldsProps): JSX.Element {
  return (
    <div>
      <h3>{title}</h3>
      <Facts facts={Object.entries(fields).map(([name, values]) => [name, values.join(', ')])} />
    </div>
  )
}

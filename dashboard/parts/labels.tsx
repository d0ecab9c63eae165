import type { JSX } from 'preact'
import { hrefOf } from '../router.ts'

interface LabelsProps {
  /** As `region=eu`. */
  readonly labels: readonly string[]
  /** The page that a label searches. */
  readonly page: string
}

/** Labels, each a link to all that have it. */
export function Labels({ labels, page }: LabelsProps): JSX.Element | null {
  if (labels.length === 0) return null
  return (
    <span class="labels">
      {labels.map((label) => (
        <a key={label} href={hrefOf([page], { q: label })}>
          {label}
        </a>
      ))}
    </span>
  )
}

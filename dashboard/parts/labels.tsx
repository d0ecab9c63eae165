import type { JSX } from 'preact'
import { compareNaturally } from '#std/natural-order.ts'
import { formatLabelQuery } from '#std/search-text.ts'
import { buildHref } from '../router.ts'

interface LabelsProps {
  /** Formatted labels, such as `region=eu`. */
  readonly labels: readonly string[]
  /** The dashboard page to open when a label is clicked. The label becomes its search query. */
  readonly page: string
}

export function formatLabels(labels: Readonly<Record<string, string>>): string[] {
  return Object.entries(labels).map((label) => label.join('='))
}

/** Shows labels as links that search for everything with the same label. */
export function Labels({ labels, page }: LabelsProps): JSX.Element | null {
  if (labels.length === 0) return null
  return (
    <span class="labels">
      {labels.toSorted(compareNaturally).map((label) => (
        <a key={label} href={buildHref([page], { q: formatLabelQuery(label) })}>
          {label}
        </a>
      ))}
    </span>
  )
}

import type { ComponentChildren, JSX } from 'preact'
import type { ApiFailure } from '../api/api-client.ts'

/**
 * The colour of a status indicator. `good` and `idle` need no attention. The dashboard uses colour
 * only for status.
 */
export type Tone = 'good' | 'warning' | 'bad' | 'idle'

/** A status indicator: a coloured dot, always accompanied by text. */
export function StatusIndicator({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`state ${tone}`}>{children}</span>
}

/** An empty state, with an optional hint on what to do next. */
export function EmptyState({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <p>{title}</p>
      {children}
    </div>
  )
}

/** Shows the API error that explains why data is missing or stale. */
export function ErrorNotice({ failure }: { failure: ApiFailure | undefined }): JSX.Element | null {
  if (failure === undefined) return null
  return (
    <p class="notice" role="status">
      {toSentence(failure.message)}
    </p>
  )
}

type MissingNodeList = readonly { id: string; error: string }[]

/** Warns that a cluster-wide response lacks the data of some nodes. */
export function MissingNodes({ nodes }: { nodes: MissingNodeList }): JSX.Element | null {
  if (nodes.length === 0) return null
  return (
    <p class="notice" role="status">
      {describeMissingNodes(nodes)}
    </p>
  )
}

export function describeMissingNodes(nodes: MissingNodeList): string | undefined {
  if (nodes.length === 0) return undefined
  return `Data is missing from ${nodes.map(({ id, error }) => `${id} (${error})`).join(', ')}.`
}

/** Capitalizes the first word, unless it is an identifier such as `forward_url`. */
export function capitalize(text: string): string {
  if (/^[a-z]+[_.]\w/.test(text)) return text
  return text.charAt(0).toUpperCase() + text.slice(1)
}

/** Capitalizes a message and adds a full stop, since API errors have neither. */
export function toSentence(text: string): string {
  return `${capitalize(text)}${/[.?!]$/.test(text) ? '' : '.'}`
}

import type { JSX } from 'preact'
import type { AuditChange } from '#server/base/events/admin-action.ts'
import type { EventDocument } from '#server/base/events/event.ts'
import { useDocument } from '../app.ts'
import {
  CHANGE_TYPES,
  describeActor,
  describeChange,
  getRecordChanges,
} from '../parts/describe-change.ts'
import { MoreRows, useLastValue, useRowLimit } from '../parts/long-list.tsx'
import { pluralize } from '../parts/quantities.ts'
import { EmptyState, ErrorNotice } from '../parts/state.tsx'

const CHANGES_MAX = 999

/** Lists admin writes and configuration reloads, newest first. */
export function ChangesPage(): JSX.Element {
  const limit = Math.min(useRowLimit(), CHANGES_MAX)
  // One extra event shows whether there are more.
  const { value, failure } = useLastValue(
    useDocument<{ events: readonly EventDocument[]; since?: string }>(
      `/events/recent?limit=${limit + 1}&types=${CHANGE_TYPES.join(',')}`,
      3_000,
    ),
  )
  const events = value?.events.toReversed() ?? []
  return (
    <>
      <header class="title">
        <h1>Recent changes</h1>
      </header>
      <p class="label">
        {value?.since !== undefined && (
          <>
            This record starts at{' '}
            <time dateTime={value.since}>{new Date(value.since).toLocaleString()}</time>.{' '}
          </>
        )}
        Nodes keep only recent events, in memory. For a permanent audit trail, store the{' '}
        <code>admin action</code> log lines or use a webhook.
      </p>
      <ErrorNotice failure={failure} />
      {value?.events.length === 0 && (
        <EmptyState title="No recent changes.">
          <p>Configuration reloads and changes from the dashboard, CLI or API appear here.</p>
        </EmptyState>
      )}
      <ol class="change-log">
        {events.slice(0, limit).map((event) => (
          <Change key={event.id} event={event} />
        ))}
      </ol>
      {limit < CHANGES_MAX && <MoreRows count={limit} total={events.length} />}
    </>
  )
}

interface ChangeDetails {
  readonly client_ip?: string
  readonly reason?: string
  readonly settings?: readonly string[]
  readonly changes_omitted?: number
}

function Change({ event }: { readonly event: EventDocument }): JSX.Element {
  const details: ChangeDetails = event.data
  const { client_ip: clientIp, reason, settings = [], changes_omitted: omitted } = details
  return (
    <li>
      <div>
        <strong>{describeActor(event)}</strong> {describeChange(event)}
        <span class="detail">
          <time dateTime={event.timestamp}>{new Date(event.timestamp).toLocaleString()}</time>
          {clientIp !== undefined && `, from ${clientIp}`}
        </span>
      </div>
      <div>
        {reason !== undefined && <p class="error">{reason}</p>}
        {settings.length > 0 && (
          <p>
            Changed <code>{settings.join(', ')}</code>
            <span class="detail">Configuration values are not recorded.</span>
          </p>
        )}
        {getRecordChanges(event).map((change) => (
          <FieldChanges key={`${change.kind} ${change.key}`} change={change} />
        ))}
        {omitted !== undefined && (
          <p class="label">{pluralize(omitted, 'more record')} not shown.</p>
        )}
      </div>
    </li>
  )
}

function FieldChanges({ change }: { readonly change: AuditChange }): JSX.Element | null {
  const { kind, key, before, after } = change
  const names = Object.keys({ ...before, ...after })
  if (names.length === 0) return null
  return (
    <table>
      <caption class="label">
        {kind.replaceAll('-', ' ')} {key}
      </caption>
      <thead>
        <tr>
          <th scope="col">Field</th>
          <th scope="col">Before</th>
          <th scope="col">After</th>
        </tr>
      </thead>
      <tbody>
        {names.map((name) => (
          <tr key={name}>
            <td>{name}</td>
            <td data-title="Before">{formatValue(before?.[name])}</td>
            <td data-title="After">{formatValue(after?.[name])}</td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function formatValue(value: unknown): JSX.Element {
  if (value === undefined) return <span class="label">not set</span>
  const items: readonly unknown[] = Array.isArray(value) && value.length > 0 ? value : [value]
  const texts = items.map((item) => (typeof item === 'string' ? item : JSON.stringify(item)))
  return <code>{texts.join(', ')}</code>
}

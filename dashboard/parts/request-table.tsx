import type { ComponentChildren, JSX } from 'preact'
import { formatBytes } from '#std/format-bytes.ts'
import { formatClockTime } from './chart.tsx'
import { formatLatency } from './quantities.ts'

interface RequestTableProps {
  /** Omits the Endpoint column, for lists in which all requests have the same endpoint. */
  readonly hidesEndpoint?: boolean
  /** Titles of additional columns, shown after the standard ones. */
  readonly extraColumns?: readonly string[]
  /** One RequestLine per request, newest first. */
  readonly children: ComponentChildren
}

/** A table with one row per request. */
export function RequestTable(props: RequestTableProps): JSX.Element {
  const { hidesEndpoint = false, extraColumns = [], children } = props
  return (
    <table class="requests">
      <caption class="hidden">Requests, newest first</caption>
      <thead>
        <tr>
          <th scope="col">Time</th>
          {!hidesEndpoint && <th scope="col">Endpoint</th>}
          <th scope="col">Request</th>
          <th scope="col">Status</th>
          <th scope="col" class="number">
            Duration
          </th>
          <th scope="col" class="number">
            Size
          </th>
          {extraColumns.map((title) => (
            <th key={title} scope="col">
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  )
}

/** The request properties that both nodes and agents report. */
interface RequestSummary {
  readonly time: string
  readonly endpoint_id?: string | undefined
  readonly method: string
  readonly status: number
  readonly duration_ms: number
  readonly request_bytes: number
  readonly response_bytes: number
}

interface RequestLineProps {
  readonly request: RequestSummary
  /** Omits the Endpoint cell. Must match `hidesEndpoint` on the enclosing RequestTable. */
  readonly hidesEndpoint?: boolean
  /** The request path, including the query string. */
  readonly target: string
  /** Shown instead of the status code. */
  readonly statusText?: string
  /** Extra content shown below the request path. */
  readonly notes: ComponentChildren
  /** The cells for the table's `extraColumns`. */
  readonly extraCells?: readonly JSX.Element[]
  readonly isExpanded: boolean
  readonly onToggle: () => void
  /** The details shown below the row while it is expanded. */
  readonly children: ComponentChildren
}

function getStatusClass(status: number): string | undefined {
  if (status >= 500) return 'tag server-error'
  return status >= 400 ? 'tag client-error' : undefined
}

export function RequestLine(props: RequestLineProps): JSX.Element {
  const { request, target, notes, extraCells = [], isExpanded, onToggle, children } = props
  const { hidesEndpoint = false } = props
  const { status } = request
  return (
    <>
      <tr>
        <td data-title="Time">{formatClockTime(request.time)}</td>
        {!hidesEndpoint && <td data-title="Endpoint">{request.endpoint_id}</td>}
        <td data-title="Request" class="path">
          <button type="button" class="link" aria-expanded={isExpanded} onClick={onToggle}>
            {request.method} {target}
          </button>
          {notes}
        </td>
        <td data-title="Status" class="status">
          <span class={getStatusClass(status)}>{props.statusText ?? status}</span>
        </td>
        <td data-title="Duration" class="number">
          {formatLatency(request.duration_ms)}
        </td>
        <td data-title="Size" class="number">
          {request.request_bytes > 0 && `${formatBytes(request.request_bytes)} in, `}
          {formatBytes(request.response_bytes)} out
        </td>
        {extraCells}
      </tr>
      {isExpanded && (
        <tr class="opened">
          <td colSpan={(hidesEndpoint ? 5 : 6) + extraCells.length}>{children}</td>
        </tr>
      )}
    </>
  )
}

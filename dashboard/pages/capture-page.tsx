import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import type { CapturedRequestsDocument } from '#server/features/inspector/capture-operations.ts'
import { useApp } from '../app.ts'
import { Select, parseOption } from '../parts/select.tsx'
import { pluralize, formatCount } from '../parts/quantities.ts'
import { RequestTable } from '../parts/request-table.tsx'
import { EmptyState, ErrorNotice, MissingNodes, StatusIndicator } from '../parts/state.tsx'
import { Age, TimeUntil } from '../parts/time.tsx'
import { buildHref } from '../router.ts'
import { CaptureControls, CaptureStart } from './capture-controls.tsx'
import { type CapturedRequest, CaptureReader } from './capture-reader.ts'
import type { CommandEndpoint } from '#cli/api/client-commands.ts'
import { RequestRow } from './request-row.tsx'
import { STATUSES } from './requests-page.tsx'

/** How many rows are shown initially, and added by each click on "Show more". */
const PAGE_SIZE = 200

interface CapturePageProps {
  readonly endpoint: Required<CommandEndpoint>
}

/** The capture page, which records all requests to an endpoint for a set time and lists them. */
export function CapturePage({ endpoint }: CapturePageProps): JSX.Element {
  const { api, router } = useApp()
  const { id, tenantId } = endpoint
  const reader = useMemo(() => new CaptureReader(api, { id, tenantId }), [api, id, tenantId])
  useEffect(() => reader.startPolling(), [reader])
  const capture = reader.capture.value
  const status = parseOption(STATUSES, router.route.value.query.get('status'), '')
  const matchingRequests = reader.requests.value.filter((request) =>
    String(request.status).startsWith(status.slice(0, 1)),
  )
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={buildHref(['endpoints'])}>
            Endpoints
          </a>{' '}
          /{' '}
          <a class="parent" href={buildHref(['endpoints', id], { tenant: tenantId })}>
            {id}
          </a>{' '}
          / Capture
        </h1>
        {capture !== undefined && <CaptureStatus capture={capture} />}
      </header>
      <ErrorNotice failure={reader.failure.value} />
      {reader.isMissing.value && <CaptureStart reader={reader} />}
      {capture !== undefined && (
        <>
          <div class="tools">
            <Select
              label="Status"
              value={status}
              options={STATUSES}
              onChange={(selected) => router.setQuery({ status: selected })}
            />
            <CaptureControls
              reader={reader}
              capture={capture}
              requests={matchingRequests}
              name={id}
            />
            <span class="label count">{pluralize(matchingRequests.length, 'request')}</span>
          </div>
          <MissingNodes nodes={capture.missing_nodes} />
          <CaptureNotes capture={capture} />
          {matchingRequests.length > 0 ? (
            <Requests key={`${capture.since} ${status}`} requests={matchingRequests} />
          ) : (
            <NoRequests capture={capture} isFiltered={reader.requests.value.length > 0} />
          )}
        </>
      )}
    </>
  )
}

function CaptureStatus({ capture }: { readonly capture: CapturedRequestsDocument }): JSX.Element {
  const { running, until, kept_until: keptUntil } = capture
  if (running) {
    return (
      <StatusIndicator tone="good">
        Recording on all nodes; ends <TimeUntil time={until} />
      </StatusIndicator>
    )
  }
  return (
    <StatusIndicator tone="idle">
      Ended <Age since={until} /> ago; will be deleted <TimeUntil time={keptUntil} />
    </StatusIndicator>
  )
}

/** Shows notices about data missing from the capture: dropped requests and unrecorded bodies. */
function CaptureNotes({ capture }: { readonly capture: CapturedRequestsDocument }): JSX.Element {
  const { dropped: droppedCount, bodies } = capture
  return (
    <>
      {droppedCount > 0 && (
        <p class="notice">
          {formatCount(droppedCount)} older requests were dropped: nodes keep at most 5,000 or 8
          MiB.
        </p>
      )}
      {!bodies && (
        <p class="label remark">
          Bodies are not recorded: <code>admin.inspector.bodies</code> is off.
        </p>
      )}
    </>
  )
}

function NoRequests(props: {
  capture: CapturedRequestsDocument
  isFiltered: boolean
}): JSX.Element {
  const { running, missing_nodes: missingNodes } = props.capture
  if (props.isFiltered) return <EmptyState title="No recorded request has this status." />
  if (running) {
    return (
      <EmptyState title="Waiting for the next request.">
        <p>Requests appear here when they complete, and connections when they open.</p>
      </EmptyState>
    )
  }
  const title =
    missingNodes.length > 0 ? 'No requests are available.' : 'No requests were recorded.'
  return <EmptyState title={title} />
}

function Requests({ requests }: { readonly requests: readonly CapturedRequest[] }): JSX.Element {
  const expandedKey = useSignal<number | undefined>(undefined)
  const rowLimit = useSignal(PAGE_SIZE)
  /**
   * A snapshot of the list taken when a row is expanded. It keeps new requests from pushing the row
   * out of view.
   */
  const frozenRequests = useSignal<readonly CapturedRequest[] | undefined>(undefined)
  const toggle = (key: number): void => {
    const isOpening = expandedKey.value !== key
    expandedKey.value = isOpening ? key : undefined
    frozenRequests.value = isOpening ? (frozenRequests.value ?? requests) : undefined
  }
  const visibleRequests = frozenRequests.value ?? requests
  const newerCount = requests.length - visibleRequests.length
  return (
    <>
      {newerCount > 0 && (
        <p class="label remark">Close the row to see {pluralize(newerCount, 'newer request')}.</p>
      )}
      <RequestTable hidesEndpoint extraColumns={['Node']}>
        {visibleRequests.slice(0, rowLimit.value).map((request) => (
          <RequestRow
            key={request.key}
            request={request}
            hidesEndpoint
            isExpanded={expandedKey.value === request.key}
            onToggle={() => toggle(request.key)}
          />
        ))}
      </RequestTable>
      {visibleRequests.length > rowLimit.value && (
        <p class="more">
          <button type="button" onClick={() => (rowLimit.value += PAGE_SIZE)}>
            Show more
          </button>
        </p>
      )}
    </>
  )
}

import { useSignal } from '@preact/signals'
import { useEffect, useMemo, useRef } from 'preact/hooks'
import type { JSX } from 'preact'
import { FAILURE_OUTCOMES, formatOutcome, REQUEST_OUTCOMES } from '#server/proxy/request-outcome.ts'
import { useApp } from '../app.ts'
import { Select, parseOption } from '../parts/select.tsx'
import { pluralize, formatCount } from '../parts/quantities.ts'
import { RequestTable } from '../parts/request-table.tsx'
import { SearchField } from '../parts/search-field.tsx'
import { EmptyState, ErrorNotice, MissingNodes } from '../parts/state.tsx'
import { CaptureLink, CaptureList } from './captures.tsx'
import { RequestLog } from './request-log.ts'
import { RequestRow } from './request-row.tsx'
import { SaveHar } from './save-har.tsx'

export const STATUSES = {
  '': 'Any status',
  '2xx': '2xx',
  '3xx': '3xx',
  '4xx': '4xx',
  '5xx': '5xx',
} as const

const METHODS = {
  '': 'Any method',
  GET: 'GET',
  POST: 'POST',
  PUT: 'PUT',
  PATCH: 'PATCH',
  DELETE: 'DELETE',
  HEAD: 'HEAD',
  OPTIONS: 'OPTIONS',
} as const

const OUTCOMES: Readonly<Record<string, string>> = {
  '': 'Any outcome',
  [FAILURE_OUTCOMES.join(',')]: 'Any failure',
  ...Object.fromEntries(REQUEST_OUTCOMES.map((outcome) => [outcome, formatOutcome(outcome)])),
}

const FILTERS = ['endpoint', 'tenant', 'outcome', 'status', 'method'] as const

/** Recent and live requests across the cluster. */
export function RequestsPage(): JSX.Element {
  const { api, router } = useApp()
  const { query } = router.route.value
  const endpoint = query.get('endpoint') ?? ''
  const tenant = query.get('tenant') ?? ''
  const requestLog = useMemo(() => new RequestLog(api), [api])
  const filter = new URLSearchParams(
    FILTERS.flatMap((name) => {
      const value = query.get(name) ?? ''
      return value === '' ? [] : [[name, value]]
    }),
  ).toString()
  useEffect(() => requestLog.subscribe(filter), [requestLog, filter])
  useEffect(() => () => requestLog.close(), [requestLog])
  const isPaused = requestLog.isPaused.value
  return (
    <>
      <header class="title">
        <h1>Requests</h1>
        <SearchField
          label="Exact endpoint name"
          value={endpoint}
          onSearch={(text) => router.setQuery({ endpoint: text })}
        />
        <OutcomeFilter />
        <Select
          label="Status"
          value={parseOption(STATUSES, query.get('status'), '')}
          options={STATUSES}
          onChange={(status) => router.setQuery({ status })}
        />
        <Select
          label="Method"
          value={parseOption(METHODS, query.get('method'), '')}
          options={METHODS}
          onChange={(method) => router.setQuery({ method })}
        />
        <button type="button" onClick={() => requestLog.setPaused(!isPaused)}>
          {isPaused ? 'Resume' : 'Pause'}
        </button>
        <SaveHar
          name="piko-requests"
          requests={requestLog.requests.value}
          missingNodes={requestLog.missingNodes.value}
        />
        {endpoint !== '' && <CaptureLink endpoint={{ id: endpoint, tenantId: tenant }} />}
        <span class="label count">{pluralize(requestLog.requests.value.length, 'request')}</span>
      </header>
      <SampleNote tenant={tenant} />
      <ErrorNotice failure={requestLog.failure.value} />
      <MissingNodes nodes={requestLog.missingNodes.value} />
      {endpoint === '' && <CaptureList />}
      {requestLog.skippedCount.value > 0 && (
        <p class="label">
          {formatCount(requestLog.skippedCount.value)} requests were skipped because this page shows
          at most 50 per second. To see them all, add a filter or capture an endpoint.
        </p>
      )}
      <RequestRows requestLog={requestLog} />
    </>
  )
}

function SampleNote({ tenant }: { readonly tenant: string }): JSX.Element {
  const { router } = useApp()
  return (
    <p class="label">
      A sample of the last 15 minutes, so counts on other pages can be higher. New requests appear
      when they complete, and connections when they close.
      {tenant !== '' && (
        <>
          {' '}
          Only tenant {tenant} is shown.{' '}
          <button type="button" class="link" onClick={() => router.setQuery({ tenant: '' })}>
            Show all tenants
          </button>
        </>
      )}
    </p>
  )
}

function OutcomeFilter(): JSX.Element {
  const { router } = useApp()
  const outcome = router.route.value.query.get('outcome') ?? ''
  // A link may name any combination of outcomes.
  const outcomeText = OUTCOMES[outcome] ?? outcome.replaceAll('_', ' ').replaceAll(',', ', ')
  return (
    <Select
      label="Outcome"
      value={outcome}
      options={{ ...OUTCOMES, [outcome]: outcomeText }}
      onChange={(value) => router.setQuery({ outcome: value })}
    />
  )
}

function RequestRows({ requestLog }: { readonly requestLog: RequestLog }): JSX.Element | null {
  const expandedKey = useSignal<number | undefined>(undefined)
  const wasPaused = useRef(false)
  const toggle = (key: number): void => {
    const isOpening = expandedKey.value !== key
    if (expandedKey.value === undefined) wasPaused.current = requestLog.isPaused.value
    expandedKey.value = isOpening ? key : undefined
    // Pause the log, so that new requests don't push the expanded row out of view.
    requestLog.setPaused(isOpening || wasPaused.current)
  }
  const requests = requestLog.requests.value
  if (requests.length === 0) {
    if (requestLog.failure.value !== undefined || !requestLog.isLoaded.value) return null
    return (
      <EmptyState title={requestLog.isPaused.value ? 'Paused.' : 'Waiting for the next request.'}>
        <p>The sample has no matching requests. For a full record, see the nodes’ access logs.</p>
      </EmptyState>
    )
  }
  return (
    <RequestTable extraColumns={['Node']}>
      {requests.map((request) => (
        <RequestRow
          key={request.key}
          request={request}
          isExpanded={expandedKey.value === request.key}
          onToggle={() => toggle(request.key)}
        />
      ))}
    </RequestTable>
  )
}

import type { JSX } from 'preact'
import type { CapturedRequestDocument } from '#server/features/inspector/capture-operations.ts'
import {
  FAILURE_OUTCOMES,
  formatOutcome,
  shortenReason,
  formatStatus,
} from '#server/proxy/request-outcome.ts'
import { formatBytes } from '#std/format-bytes.ts'
import { CapturedBodies } from '../parts/captured-bodies.tsx'
import { PropertyList } from '../parts/property-list.tsx'
import { HeaderList } from '../parts/header-list.tsx'
import { formatCount } from '../parts/quantities.ts'
import { RequestLine } from '../parts/request-table.tsx'
import { buildHref } from '../router.ts'
import type { LoggedRequest } from './request-log.ts'

/** A live or captured request. Only captured requests can have bodies. */
type DisplayedRequest = LoggedRequest &
  Pick<CapturedRequestDocument, 'request_body' | 'response_body'>

interface RowProps {
  readonly request: DisplayedRequest
  readonly hidesEndpoint?: boolean
  readonly isExpanded: boolean
  readonly onToggle: () => void
}

/** A table row for one request. When expanded, it shows everything that the node recorded. */
export function RequestRow({ request, ...rowProps }: RowProps): JSX.Element {
  const { path, outcome, reason, client, node_id: node } = request
  const isFailure = outcome !== undefined && FAILURE_OUTCOMES.includes(outcome)
  const notes = (
    <span class={isFailure ? 'detail error' : 'detail'}>
      {[outcome && formatOutcome(outcome), shortenReason(reason ?? '')].filter(Boolean).join(': ')}
      {(outcome === 'denied' || outcome === 'rate_limited') && client && ` (client ${client})`}
    </span>
  )
  const nodeCell = (
    <td key="node" data-title="Node">
      {node}
    </td>
  )
  const lineProps = { request, target: path, notes, extraCells: [nodeCell], ...rowProps }
  return (
    <RequestLine {...lineProps} statusText={formatStatus(request)}>
      <RequestDetails request={request} />
    </RequestLine>
  )
}

function RequestDetails({ request }: { readonly request: DisplayedRequest }): JSX.Element {
  const { endpoint_id: endpoint, tenant_id: tenant } = request
  const { request_body: requestBody, response_body: responseBody } = request
  return (
    <>
      <div class="columns">
        <PropertyList
          entries={[
            [
              'Endpoint',
              endpoint !== undefined && (
                <a href={buildHref(['endpoints', endpoint], { tenant })}>{endpoint}</a>
              ),
            ],
            ['Tenant', tenant],
            ['Time', request.time],
            ['Client', request.client],
            ['Host', request.host],
            ['Protocol', request.protocol],
            ['Request body size', formatBytes(request.request_bytes)],
            ['Upstreams tried', formatCount(request.attempts)],
            ['Last upstream', request.upstream],
            ['Reason', request.reason],
            ['Request id', request.request_id],
            ['Trace', request.trace_id],
          ]}
        />
        <HeaderList title="Request headers" headers={request.request_headers} />
        <HeaderList title="Response headers" headers={request.response_headers} />
      </div>
      <CapturedBodies request={requestBody} response={responseBody} />
    </>
  )
}

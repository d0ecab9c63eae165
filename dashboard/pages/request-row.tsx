import type { JSX } from 'preact'
import type { CapturedRequestDocument } from '../../src/server/features/inspector/capture-operations.ts'
import { CapturedBody } from '../parts/captured-body.tsx'
import { Facts } from '../parts/facts.tsx'
import { HeaderFields } from '../parts/header-fields.tsx'
import { causeText } from '../parts/failure-causes.tsx'
import { bytesText, countText } from '../parts/quantities.ts'
import { RequestLine } from '../parts/request-table.tsx'
import { hrefOf } from '../router.ts'
import type { LoggedRequest } from './request-log.ts'

/** A live or captured request. Only captured requests can have bodies. */
type ShownRequest = LoggedRequest & Pick<CapturedRequestDocument, 'request_body' | 'response_body'>

interface RowProps {
  readonly request: ShownRequest
  readonly isOfOneEndpoint?: boolean
  readonly isOpen: boolean
  readonly toggle: () => void
}

/** A table row for one request. When expanded, it shows everything that the node recorded. */
export function RequestRow({ request, ...row }: RowProps): JSX.Element {
  const { path, cause, node_id: node } = request
  const notes = cause !== undefined && <span class="detail error">{causeText(cause)}</span>
  const nodeCell = (
    <td key="node" data-title="Node">
      {node}
    </td>
  )
  const line = { request, target: path, notes, moreCells: [nodeCell], ...row }
  return (
    <RequestLine {...line}>
      <Details request={request} />
    </RequestLine>
  )
}

function Details({ request }: { readonly request: ShownRequest }): JSX.Element {
  const { endpoint_id: endpoint, tenant_id: tenant } = request
  const { request_body: sent, response_body: received } = request
  return (
    <>
      <div class="columns">
        <Facts
          facts={[
            [
              'Endpoint',
              endpoint !== undefined && (
                <a href={hrefOf(['endpoints', endpoint], { tenant })}>{endpoint}</a>
              ),
            ],
            ['Tenant', tenant],
            ['Time', request.time],
            ['Client', request.client],
            ['Host', request.host],
            ['Protocol', request.protocol],
            ['Request body size', bytesText(request.request_bytes)],
            ['Upstreams tried', countText(request.attempts)],
            ['Last upstream', request.upstream],
            ['Reason', request.reason],
            ['Request id', request.request_id],
            ['Trace', request.trace_id],
          ]}
        />
        <HeaderFields title="Request headers" fields={request.request_headers} />
        <HeaderFields title="Response headers" fields={request.response_headers} />
      </div>
      {(sent ?? received) !== undefined && (
        <div class="columns bodies">
          <CapturedBody title="Request body" body={sent} />
          <CapturedBody title="Response body" body={received} />
        </div>
      )}
    </>
  )
}

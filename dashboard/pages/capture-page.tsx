import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import type { CapturedRequestsDocument } from '../../src/server/features/inspector/capture-operations.ts'
import { useApp } from '../app.ts'
import { Choice, choiceOf } from '../parts/choice.tsx'
import { countOf, countText } from '../parts/quantities.ts'
import { RequestTable } from '../parts/request-table.tsx'
import { Empty, Failure, MissingNodes, State } from '../parts/state.tsx'
import { Age, Until } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'
import { CaptureControls, CaptureStart } from './capture-controls.tsx'
import { type CapturedRequest, CaptureReader } from './capture-reader.ts'
import type { CommandEndpoint } from './client-commands.ts'
import { RequestRow } from './request-row.tsx'
import { STATUSES } from './requests-page.tsx'

/** How many rows are shown initially, and added by each click on "Show more". */
const ROWS = 200

interface CapturePageProps {
  readonly endpoint: Required<CommandEndpoint>
}

/** The capture page, which records all requests to an endpoint for a set time and lists them. */
export function CapturePage({ endpoint }: CapturePageProps): JSX.Element {
  const { api, router } = useApp()
  const { id, tenantId } = endpoint
  const reader = useMemo(() => new CaptureReader(api, { id, tenantId }), [api, id, tenantId])
  useEffect(() => reader.open(), [reader])
  const capture = reader.capture.value
  const status = choiceOf(STATUSES, router.route.value.query.get('status'), '')
  const matching = reader.requests.value.filter((request) =>
    String(request.status).startsWith(status.slice(0, 1)),
  )
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={hrefOf(['endpoints'])}>
            Endpoints
          </a>{' '}
          /{' '}
          <a class="parent" href={hrefOf(['endpoints', id], { tenant: tenantId })}>
            {id}
          </a>{' '}
          / Capture
        </h1>
        {capture !== undefined && <Progress capture={capture} />}
      </header>
      <Failure failure={reader.failure.value} />
      {reader.isMissing.value && <CaptureStart reader={reader} />}
      {capture !== undefined && (
        <>
          <div class="tools">
            <Choice
              label="Status"
              value={status}
              options={STATUSES}
              choose={(chosen) => router.setQuery({ status: chosen })}
            />
            <CaptureControls reader={reader} capture={capture} requests={matching} name={id} />
            <span class="label count">{countOf(matching.length, 'request')}</span>
          </div>
          <MissingNodes nodes={capture.missing_nodes} />
          <Remarks capture={capture} />
          <Requests
            key={`${capture.since} ${status}`}
            requests={matching}
            isRunning={capture.running}
          />
        </>
      )}
    </>
  )
}

function Progress({ capture }: { readonly capture: CapturedRequestsDocument }): JSX.Element {
  const { running, until, kept_until: keptUntil } = capture
  if (running) {
    return (
      <State tone="good">
        Recording on all nodes; ends <Until time={until} />
      </State>
    )
  }
  return (
    <State tone="idle">
      Ended <Age of={until} /> ago; will be deleted <Until time={keptUntil} />
    </State>
  )
}

/** Notes on what the capture is missing: dropped requests and bodies. */
function Remarks({ capture }: { readonly capture: CapturedRequestsDocument }): JSX.Element {
  const { dropped, bodies } = capture
  return (
    <>
      {dropped > 0 && (
        <p class="notice">
          {countText(dropped)} older requests were dropped: nodes keep at most 5,000 or 8 MiB.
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

interface RequestsProps {
  readonly requests: readonly CapturedRequest[]
  readonly isRunning: boolean
}

function Requests({ requests, isRunning }: RequestsProps): JSX.Element {
  const open = useSignal<number | undefined>(undefined)
  const rows = useSignal(ROWS)
  /** The list as it was when a row was expanded, so that new requests don't scroll the row away. */
  const held = useSignal<readonly CapturedRequest[] | undefined>(undefined)
  if (requests.length === 0) {
    return isRunning ? (
      <Empty title="Waiting for the next request.">
        <p>Requests appear here when they complete, and connections when they open.</p>
      </Empty>
    ) : (
      <Empty title="No requests were recorded." />
    )
  }
  const toggle = (key: number): void => {
    const isOpening = open.value !== key
    open.value = isOpening ? key : undefined
    held.value = isOpening ? (held.value ?? requests) : undefined
  }
  const shown = held.value ?? requests
  const newer = requests.length - shown.length
  return (
    <>
      {newer > 0 && (
        <p class="label remark">Close the row to see {countOf(newer, 'newer request')}.</p>
      )}
      <RequestTable isOfOneEndpoint moreColumns={['Node']}>
        {shown.slice(0, rows.value).map((request) => (
          <RequestRow
            key={request.key}
            request={request}
            isOfOneEndpoint
            isOpen={open.value === request.key}
            toggle={() => toggle(request.key)}
          />
        ))}
      </RequestTable>
      {shown.length > rows.value && (
        <p class="more">
          <button type="button" onClick={() => (rows.value += ROWS)}>
            Show more
          </button>
        </p>
      )}
    </>
  )
}

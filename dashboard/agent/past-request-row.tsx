import type { JSX } from 'preact'
import type { PastRequestDocument } from '../../src/agent/agent-document.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { HeaderFields } from '../parts/header-fields.tsx'
import { RequestLine } from '../parts/request-table.tsx'

interface RowProps {
  readonly request: PastRequestDocument
  readonly isOpen: boolean
  readonly toggle: () => void
  /** Called after a replay, with the id of the new request. */
  readonly repeated: (id: number) => void
}

/** A table row for one request. When expanded, it shows the headers and a replay button. */
export function PastRequestRow({ request, isOpen, toggle, repeated }: RowProps): JSX.Element {
  const { id, target, reason, repeats, obstacle } = request
  const { api } = useApp()
  const repeat = async (): Promise<string> => {
    const result = await api.call<PastRequestDocument>('POST', `/requests/${id}/repeat`)
    repeated(result.id)
    return `The service responded with ${result.status}.`
  }
  const notes = (
    <>
      {repeats !== undefined && <span class="detail">Sent again from this page</span>}
      {reason !== undefined && <span class="detail error">{reason}</span>}
    </>
  )
  return (
    <RequestLine request={request} target={target} notes={notes} isOpen={isOpen} toggle={toggle}>
      <div class="columns">
        <HeaderFields title="Request headers" fields={request.request_headers} />
        <HeaderFields title="Response headers" fields={request.response_headers} />
      </div>
      {obstacle === undefined ? (
        <Action label="Send again" run={repeat} />
      ) : (
        <p class="label">This request cannot be sent again: {obstacle}.</p>
      )}
    </RequestLine>
  )
}

import type { JSX } from 'preact'
import type { PastRequestDocument } from '#agent/agent-document.ts'
import type { RequestEdit } from '#agent/inspector/request-edit.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { HeaderList } from '../parts/header-list.tsx'
import { RequestLine } from '../parts/request-table.tsx'
import { RequestContent } from './request-content.tsx'

interface RowProps {
  readonly request: PastRequestDocument
  readonly hidesEndpoint: boolean
  readonly isExpanded: boolean
  readonly onToggle: () => void
  /** Called after a replay, with the id of the new request. */
  readonly onReplay: (id: number) => void
}

/** A table row for one request. When expanded, it shows actions, bodies and headers. */
export function PastRequestRow({ request, onReplay, ...lineProps }: RowProps): JSX.Element {
  const { id, target, reason, repeats, obstacle: replayError } = request
  const { api } = useApp()
  const replay = async (edit: RequestEdit = {}): Promise<string> => {
    const result = await api.call<PastRequestDocument>(
      'POST',
      `/requests/${id}/repeat?wait=false`,
      edit,
    )
    onReplay(result.id)
    return 'Sent.'
  }
  const notes = (
    <>
      {repeats !== undefined && (
        <span class="detail">
          {request.edited === true ? 'Edited and sent' : 'Sent again'} from this page
        </span>
      )}
      {reason !== undefined && <span class="detail error">{reason}</span>}
    </>
  )
  return (
    <RequestLine
      request={request}
      target={target}
      notes={notes}
      {...(request.pending === true && {
        statusText: request.status === 0 ? 'Pending' : `${request.status}, open`,
      })}
      {...lineProps}
    >
      <h2>
        {request.method} {target}
      </h2>
      <RequestContent key={request.time} request={request} onSend={replay}>
        {replayError === undefined ? (
          <Action label="Send again" run={replay} />
        ) : (
          <p class="label">This request cannot be sent again: {replayError}.</p>
        )}
      </RequestContent>
      <div class="columns">
        <HeaderList title="Request headers" headers={request.request_headers} />
        <HeaderList title="Response headers" headers={request.response_headers} />
      </div>
    </RequestLine>
  )
}

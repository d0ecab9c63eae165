import { useSignal } from '@preact/signals'
import type { ComponentChildren, JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import type { PastRequestDocument, RequestContentDocument } from '#agent/agent-document.ts'
import type { RequestEdit } from '#agent/inspector/request-edit.ts'
import { describeFailure } from '../api/api-client.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { CapturedBodies } from '../parts/captured-bodies.tsx'
import { toSentence } from '../parts/state.tsx'
import { RequestEditor } from './request-editor.tsx'

interface RequestContentProps {
  readonly request: PastRequestDocument
  readonly onSend: (edit: RequestEdit) => Promise<unknown>
  /** Actions shown next to "Copy as curl". */
  readonly children: ComponentChildren
}

/** Loads a request's bodies, and shows them below its actions. */
export function RequestContent({ request, onSend, children }: RequestContentProps): JSX.Element {
  // The duration changes with each poll while the request is pending, which reloads the bodies.
  const { id, duration_ms: durationMs } = request
  const isEditing = useSignal(false)
  const { api } = useApp()
  const content = useSignal<RequestContentDocument | undefined>(undefined)
  const failure = useSignal('')
  useEffect(() => {
    api.call<RequestContentDocument>('GET', `/requests/${id}`).then(
      (value) => (content.value = value),
      (error: unknown) => (failure.value = toSentence(describeFailure(error))),
    )
  }, [api, id, durationMs, content, failure])
  const { curl, request_body: requestBody, response_body: responseBody } = content.value ?? {}
  return (
    <>
      <div class="tools">
        {children}
        {content.value !== undefined && request.obstacle === undefined && (
          <button type="button" onClick={() => (isEditing.value = true)}>
            Edit and replay
          </button>
        )}
        {curl !== undefined && request.obstacle === undefined && <CopyAsCurl curl={curl} />}
      </div>
      {failure.value !== '' && <p class="notice">{failure.value}</p>}
      {isEditing.value && content.value !== undefined && (
        <RequestEditor
          request={request}
          content={content.value}
          onSend={onSend}
          onClose={() => (isEditing.value = false)}
        />
      )}
      <CapturedBodies request={requestBody} response={responseBody} />
    </>
  )
}

function CopyAsCurl({ curl }: Pick<RequestContentDocument, 'curl'>): JSX.Element {
  if ('error' in curl) return <p class="label">No curl command: {curl.error}.</p>
  const copy = async (): Promise<string> => {
    // Loopback origins are secure contexts, so the clipboard API exists.
    await navigator.clipboard.writeText(curl.command)
    const names = curl.omitted_headers.join(', ')
    return names === '' ? 'Copied.' : `Copied without these hidden headers: ${names}.`
  }
  return <Action label="Copy as curl" run={copy} />
}

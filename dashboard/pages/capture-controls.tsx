import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import type { CapturedRequestsDocument } from '#server/features/inspector/capture-operations.ts'
import { useCanWrite } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { DurationSelect } from '../parts/select.tsx'
import { EmptyState } from '../parts/state.tsx'
import { formatEndpoint } from './access-parts.tsx'
import type { CapturedRequest, CaptureReader } from './capture-reader.ts'
import { SaveHar } from './save-har.tsx'

const DURATIONS = { '30s': '30 seconds', '1m': 'a minute', '5m': '5 minutes' } as const
type Duration = keyof typeof DURATIONS

interface ReaderProps {
  readonly reader: CaptureReader
}

/** The empty state of the capture page, with a button to start a capture. */
export function CaptureStart({ reader }: ReaderProps): JSX.Element {
  const duration = useSignal<Duration>('1m')
  const start = async (): Promise<string> => {
    await reader.start(duration.value)
    return 'Recording is starting on all nodes.'
  }
  if (!useCanWrite()) return <EmptyState title="There is no capture for this endpoint." />
  return (
    <EmptyState title="Record every request to this endpoint.">
      <p>
        All nodes record the paths and headers of the endpoint’s requests, and redact what looks
        like a credential. Signatures and all other values are kept. You can view the requests
        during the capture and for an hour afterwards.
      </p>
      <div class="tools">
        <DurationSelect duration={duration} options={DURATIONS} />
        <Action label="Start" run={start} />
      </div>
    </EmptyState>
  )
}

/** A button that replaces a finished capture with a new one. */
function RestartCapture(props: ReaderProps & { subject: string; since: string }): JSX.Element {
  const { reader, subject, since } = props
  const duration = useSignal<Duration>('1m')
  const start = async (): Promise<string> => {
    await reader.checkVersion(since)
    await reader.start(duration.value)
    return ''
  }
  return (
    <Action label="Capture again" question={`Capture ${subject} again?`} run={start}>
      <p>
        Discard these requests and capture for{' '}
        <DurationSelect duration={duration} options={DURATIONS} />
      </p>
    </Action>
  )
}

interface ControlsProps extends ReaderProps {
  readonly capture: CapturedRequestsDocument
  /** The requests to include in the HAR export. */
  readonly requests: readonly CapturedRequest[]
  /** The endpoint id, used for the HAR file name. */
  readonly name: string
}

/** The buttons of a capture: stop or restart, save as HAR, and delete. */
export function CaptureControls({ reader, capture, requests, name }: ControlsProps): JSX.Element {
  const subject = formatEndpoint(capture.endpoint_id, capture.tenant_id)
  const stop = async (): Promise<string> => {
    await reader.stop()
    return ''
  }
  const remove = async (): Promise<string> => {
    await reader.checkVersion(capture.since)
    await reader.delete()
    return ''
  }
  return (
    <>
      {capture.running ? (
        <Action key="stop" label="Stop" run={stop} />
      ) : (
        <RestartCapture key="again" reader={reader} subject={subject} since={capture.since} />
      )}
      <SaveHar name={name} requests={requests} missingNodes={capture.missing_nodes} />
      <Action
        key="delete"
        label="Delete"
        question={`Delete the capture of ${subject}?`}
        run={remove}
      >
        <p>The captured requests will be deleted for all operators.</p>
      </Action>
    </>
  )
}

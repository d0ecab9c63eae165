import type { JSX } from 'preact'
import type {
  CaptureDocument,
  CapturesDocument,
} from '#server/features/inspector/capture-operations.ts'
import { useDocument, useCanWrite } from '../app.ts'
import { StatusIndicator } from '../parts/state.tsx'
import { Age, TimeUntil } from '../parts/time.tsx'
import { buildHref } from '../router.ts'
import type { CommandEndpoint } from '#cli/api/client-commands.ts'

function useCaptures(): readonly CaptureDocument[] {
  return useDocument<CapturesDocument>('/captures', 3_000).value?.captures ?? []
}

/** Links to an endpoint's capture page and shows whether a capture is running. */
export function CaptureLink({ endpoint }: { endpoint: Required<CommandEndpoint> }) {
  const { id, tenantId } = endpoint
  const capture = useCaptures().find(
    ({ endpoint_id: endpointId, tenant_id: tenant }) => endpointId === id && tenant === tenantId,
  )
  if (!useCanWrite() && capture === undefined) return null
  return (
    <a class="button capture" href={buildHref(['endpoints', id, 'capture'], { tenant: tenantId })}>
      {capture === undefined ? (
        'Capture requests'
      ) : capture.running ? (
        <StatusIndicator tone="good">
          Capture ends <TimeUntil time={capture.until} />
        </StatusIndicator>
      ) : (
        'Captured requests'
      )}
    </a>
  )
}

/** Lists links to all captures. Renders nothing if there are none. */
export function CaptureList(): JSX.Element | null {
  const captures = useCaptures()
  if (captures.length === 0) return null
  return (
    <ul class="captures" aria-label="Captures">
      {captures.map(({ endpoint_id: id, tenant_id: tenant, running, until }) => (
        <li key={JSON.stringify([tenant, id])}>
          <StatusIndicator tone={running ? 'good' : 'idle'}>
            <a href={buildHref(['endpoints', id, 'capture'], { tenant })}>Capture of {id}</a>{' '}
            {running ? (
              <>
                ends <TimeUntil time={until} />
              </>
            ) : (
              <>
                ended <Age since={until} /> ago
              </>
            )}
          </StatusIndicator>
        </li>
      ))}
    </ul>
  )
}

import type { JSX } from 'preact'
import type { ErrorCause } from '../../src/net/http/local-reply.ts'
import { getFailureCounts, type Outcomes } from './outcomes.ts'
import { formatCount } from './quantities.ts'

/** A human-readable description of each error cause. */
const CAUSES: Readonly<Record<ErrorCause | 'service_5xx', string>> = {
  service_5xx: 'The service responded with a 5xx',
  no_upstreams: 'No agent was serving the endpoint',
  service_unreachable: 'The agent could not connect to its service',
  service_failed: 'The service did not send a complete response',
  timeout: 'The service did not respond in time',
  tunnel_lost: 'The tunnel to the agent was lost',
  relay: 'The connection between two nodes failed',
  refused: 'Piko rejected the request',
  client_closed: 'The client disconnected early',
  client_timeout: 'The client sent the request too slowly',
}

export function describeCause(cause: string): string {
  return CAUSES[cause as ErrorCause] ?? cause
}

/** Lists failure causes with their counts, most frequent first. */
export function FailureCauses({ outcomes }: { readonly outcomes: Outcomes }): JSX.Element {
  const causes = Object.entries(getFailureCounts(outcomes)).filter(([, count]) => count > 0)
  if (causes.length === 0) return <p class="label">No requests failed in the last 15 minutes.</p>
  return (
    <ul class="rows">
      {causes
        .toSorted(([, a], [, b]) => b - a)
        .map(([cause, count]) => (
          <li key={cause}>
            <span>{describeCause(cause)}</span>
            <span class="number">{formatCount(count)}</span>
          </li>
        ))}
    </ul>
  )
}

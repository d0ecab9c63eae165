import type { JSX } from 'preact'
import type { ErrorCause } from '../../src/net/http/local-reply.ts'
import { causesOf, type Outcomes } from './outcomes.ts'
import { countText } from './quantities.ts'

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

export function causeText(cause: string): string {
  return CAUSES[cause as ErrorCause] ?? cause
}

/** Lists failure causes with their counts, most frequent first. */
export function FailureCauses({ of }: { readonly of: Outcomes }): JSX.Element {
  const found = Object.entries(causesOf(of)).filter(([, count]) => count > 0)
  if (found.length === 0) return <p class="label">No requests failed in the last 15 minutes.</p>
  return (
    <ul class="rows">
      {found
        .toSorted(([, a], [, b]) => b - a)
        .map(([cause, count]) => (
          <li key={cause}>
            <span>{causeText(cause)}</span>
            <span class="number">{countText(count)}</span>
          </li>
        ))}
    </ul>
  )
}

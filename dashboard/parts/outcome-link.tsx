import type { JSX } from 'preact'
import {
  FAILURE_OUTCOMES,
  formatOutcome,
  type RequestOutcome,
} from '#server/proxy/request-outcome.ts'
import type { CommandEndpoint } from '#cli/api/client-commands.ts'
import { buildHref } from '../router.ts'
import { formatCount } from './quantities.ts'

interface OutcomeLinkProps {
  readonly count: number | undefined
  readonly outcomes: readonly RequestOutcome[]
  /** Undefined for the whole cluster. */
  readonly endpoint: CommandEndpoint | undefined
}

/** A request count that links to the requests behind it. */
export function OutcomeLink({ count = 0, outcomes, endpoint }: OutcomeLinkProps): JSX.Element {
  if (count === 0) return <span class="zero">0</span>
  const query = { outcome: outcomes.join(','), endpoint: endpoint?.id, tenant: endpoint?.tenantId }
  return (
    <a
      href={buildHref(['requests'], query)}
      class={
        outcomes.every((outcome) => FAILURE_OUTCOMES.includes(outcome)) ? 'tally error' : 'tally'
      }
      title={`Show requests: ${outcomes.map(formatOutcome).join(', ')}`}
    >
      {formatCount(count)}
    </a>
  )
}

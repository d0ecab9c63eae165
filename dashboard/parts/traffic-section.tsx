import type { JSX } from 'preact'
import { identifyError } from '#core/protocol/error-strings.ts'
import type { TrafficDocument } from '#server/features/traffic/traffic-operations.ts'
import { formatOutcome, REQUEST_OUTCOMES, shortenReason } from '#server/proxy/request-outcome.ts'
import { type DocumentState, useApp, useDocument } from '../app.ts'
import type { CommandEndpoint } from '#cli/api/client-commands.ts'
import { useLastValue } from './long-list.tsx'
import { getIncompleteUntil, MissingHistory } from './missing-history.tsx'
import { OutcomeLink } from './outcome-link.tsx'
import { parseOption, Select } from './select.tsx'
import { capitalize, ErrorNotice, MissingNodes } from './state.tsx'
import { TrafficCharts } from './traffic-charts.tsx'

const RANGES = { '1': 'Last minute', '5': 'Last 5 minutes', '15': 'Last 15 minutes' } as const
const DEFAULT_RANGE = '15'

function useRange(): keyof typeof RANGES {
  return parseOption(RANGES, useApp().router.route.value.query.get('minutes'), DEFAULT_RANGE)
}

/** Polls the traffic of an endpoint, or of the cluster, in the selected time range. */
export function useTraffic(endpoint?: Required<CommandEndpoint>): DocumentState<TrafficDocument> {
  const minutes = useRange()
  const query = new URLSearchParams({
    ...(endpoint && { endpoint: endpoint.id, tenant: endpoint.tenantId }),
    minutes,
  })
  return useLastValue(useDocument(`/traffic?${query}`, 3_000))
}

/** Shows request counts by outcome, the reasons behind them, and the charts. */
export function TrafficSection({
  endpoint,
}: {
  readonly endpoint?: Required<CommandEndpoint>
}): JSX.Element {
  const { router } = useApp()
  const { value: traffic, failure } = useTraffic(endpoint)
  const { outcomes: counts, reasons = [] } = traffic ?? {}
  const outcomes = REQUEST_OUTCOMES.filter(
    (outcome) => !['cancelled', 'overloaded'].includes(outcome) || (counts?.[outcome] ?? 0) > 0,
  )
  return (
    <section class="traffic">
      <header class="row">
        <h2>Requests</h2>
        <Select
          label="Time range"
          value={useRange()}
          options={RANGES}
          onChange={(minutes) => router.setQuery({ minutes })}
        />
      </header>
      <ErrorNotice failure={failure} />
      <MissingNodes nodes={traffic?.missing_nodes ?? []} />
      {traffic !== undefined && <MissingHistory traffic={traffic} />}
      {counts !== undefined && (
        <dl class="figures">
          {outcomes.map((outcome) => (
            <div key={outcome}>
              <dt class="label">{capitalize(formatOutcome(outcome))}</dt>
              <dd>
                <OutcomeLink count={counts[outcome]} outcomes={[outcome]} endpoint={endpoint} />
              </dd>
            </div>
          ))}
        </dl>
      )}
      {endpoint !== undefined && reasons.length > 0 && (
        <ul class="rows" aria-label="Reasons">
          {reasons.map(({ outcome, reason, count }) => (
            <li key={`${outcome} ${reason}`}>
              <span>
                <b>{capitalize(formatOutcome(outcome))}:</b> {shortenReason(reason)}
                {identifyError(reason).code === 'missing-authorization' &&
                  ' (the caller sent no credentials)'}
              </span>
              <OutcomeLink count={count} outcomes={[outcome]} endpoint={endpoint} />
            </li>
          ))}
        </ul>
      )}
      {traffic !== undefined && (
        <TrafficCharts points={traffic.points} incompleteUntil={getIncompleteUntil(traffic)} />
      )}
    </section>
  )
}

import type { JSX } from 'preact'
import type {
  AccessOverviewDocument,
  RuleStatusDocument,
} from '#server/features/access/overview-documents.ts'
import { AddRule, RuleActions } from '../forms/rule-form.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { MoreRows } from '../parts/long-list.tsx'
import { formatCount } from '../parts/quantities.ts'
import { capitalize, StatusIndicator } from '../parts/state.tsx'
import { EndpointLink, formatEndpoint } from './access-parts.tsx'

/** The last row is the default, which has no rule. */
type Row = AccessOverviewDocument['default'] & { readonly rule?: RuleStatusDocument }

const SOURCE_NAMES = {
  file: 'Config file',
  api: 'API',
  sharing: 'sharing.enabled',
  implied: 'Implied',
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'Rule', cell: ({ rule }) => (rule ? `${rule.number}. ${rule.name ?? ''}` : 'Default') },
  { title: 'Source', cell: ({ rule }) => (rule ? SOURCE_NAMES[rule.source] : 'proxy.auth') },
  {
    title: 'Matches',
    cell: ({ rule }) =>
      rule ? (
        <code>
          {formatEndpoint(rule.endpoint, rule.tenant)} {rule.path}
        </code>
      ) : (
        'Everything else'
      ),
  },
  { title: 'Allows', cell: ({ admits }) => capitalize(admits) },
  { title: 'Applies to', cell: (row) => <AppliesTo row={row} /> },
  { title: '', cell: ({ rule }) => rule && <RuleActions rule={rule} /> },
]

/** Lists the access rules in evaluation order, followed by the default. */
export function AccessRules({ overview }: { overview: AccessOverviewDocument }): JSX.Element {
  const rows: Row[] = [...overview.rules.map((rule) => ({ ...rule, rule })), overview.default]
  return (
    <section class="access">
      <header class="section-title">
        <h2>Rules ({formatCount(overview.rules_total)})</h2>
        <AddRule />
      </header>
      <p class="label">
        The first matching rule decides. Rules from the config file come first, then the others by
        name.
      </p>
      <DataTable
        caption="Rules"
        columns={COLUMNS}
        rows={rows}
        getRowKey={({ rule }) => rule?.name ?? `#${rule?.number}`}
      />
      <MoreRows count={overview.rules.length} total={overview.rules_total} />
    </section>
  )
}

function AppliesTo({
  row: { rule, endpoints, endpoints_total: total },
}: {
  row: Row
}): JSX.Element {
  const problem = rule?.invalid ?? rule?.never_applies
  return (
    <ul class="openings">
      {problem !== undefined && (
        <li>
          <StatusIndicator tone={rule?.invalid ? 'bad' : 'warning'}>
            {rule?.invalid ? 'Invalid: denies all requests' : 'Never applies'}
          </StatusIndicator>
          <span class="detail">{problem}</span>
        </li>
      )}
      {problem === undefined && total === 0 && <li class="label">No connected endpoint</li>}
      {endpoints.map((endpoint) => (
        <li key={`${endpoint.tenant_id}/${endpoint.endpoint_id}`}>
          <EndpointLink endpoint={endpoint} />
        </li>
      ))}
      {total > endpoints.length && (
        <li class="label">and {formatCount(total - endpoints.length)} more</li>
      )}
    </ul>
  )
}

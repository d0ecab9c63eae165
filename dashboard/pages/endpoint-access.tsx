import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import type { RuleDocument } from '../../src/server/features/access/rule-documents.ts'
import type { ExplanationDocument } from '../../src/server/features/access/rule-operations.ts'
import { useDocument } from '../app.ts'
import { type Column, DataTable } from '../parts/data-table.tsx'
import type { CommandEndpoint } from './client-commands.ts'

interface AccessProps {
  readonly endpoint: Required<CommandEndpoint>
}

/** Lists an endpoint's access rules and explains which of them apply to a given path. */
export function EndpointAccess({ endpoint }: AccessProps): JSX.Element {
  const path = useSignal('/')
  const url = path.value.startsWith('/') ? path.value : `/${path.value}`
  const query = new URLSearchParams({ url, endpoint: endpoint.id, tenant: endpoint.tenantId })
  const { value } = useDocument<ExplanationDocument>(`/access/explain?${query}`, 5_000)
  const { rules = [], applied: appliedRules = [] } = value ?? {}
  const columns: readonly Column<RuleDocument>[] = [
    { title: 'Rule', cell: ({ number, name }) => `${number} (${name ?? 'configuration'})` },
    { title: 'Endpoints', cell: (rule) => rule.endpoint },
    { title: 'Path', cell: (rule) => rule.path ?? 'all' },
    { title: 'Allows', cell: ({ admits }) => admits },
    { title: 'Applies', cell: ({ number }) => (appliedRules.includes(number) ? <b>yes</b> : 'no') },
  ]
  return (
    <section>
      <h2>Access rules</h2>
      <p class="question">
        <input
          aria-label="Path"
          defaultValue="/"
          onChange={({ currentTarget }) => (path.value = currentTarget.value)}
        />
        {value !== undefined && (
          <span>
            allows <b>{value.admits}</b>: {value.why}.
          </span>
        )}
      </p>
      {rules.length > 0 && (
        <DataTable
          caption="Rules"
          columns={columns}
          rows={rules}
          getRowKey={(rule) => String(rule.number)}
        />
      )}
    </section>
  )
}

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

/** The rules of an endpoint, and which of them decides over a path. */
export function EndpointAccess({ endpoint }: AccessProps): JSX.Element {
  const path = useSignal('/')
  const url = path.value.startsWith('/') ? path.value : `/${path.value}`
  const query = new URLSearchParams({ url, endpoint: endpoint.id, tenant: endpoint.tenantId })
  const { value } = useDocument<ExplanationDocument>(`/access/explain?${query}`, 5_000)
  const { rules = [], applied = [] } = value ?? {}
  const columns: readonly Column<RuleDocument>[] = [
    { title: 'Rule', cell: ({ number, name }) => `${number} (${name ?? 'configuration'})` },
    { title: 'Endpoints', cell: (rule) => rule.endpoint },
    { title: 'Path', cell: (rule) => rule.path ?? 'all' },
    { title: 'Admits', cell: ({ admits }) => admits },
    { title: 'Applies', cell: ({ number }) => (applied.includes(number) ? <b>yes</b> : 'no') },
  ]
  return (
    <section>
      <h2>Who may call it</h2>
      <p class="question">
        <input
          aria-label="Path"
          defaultValue="/"
          onChange={({ currentTarget }) => (path.value = currentTarget.value)}
        />
        {value !== undefined && (
          <span>
            admits <b>{value.admits}</b>: {value.why}.
          </span>
        )}
      </p>
      {rules.length > 0 && (
        <DataTable caption="Rules" columns={columns} rows={rules} keyOf={(r) => String(r.number)} />
      )}
    </section>
  )
}

import type { JSX } from 'preact'
import type {
  CertificateDocument,
  CertificatesDocument,
} from '../../src/server/features/acme/certificate-documents.ts'
import { compareNaturally } from '../../src/std/natural-order.ts'
import { useMayWrite } from '../app.ts'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { countText } from '../parts/quantities.ts'
import { State } from '../parts/state.tsx'
import { Until } from '../parts/time.tsx'
import { CertificateActions, NewAccount } from './certificate-actions.tsx'

const SHOWN_MAX = 20

/** The tone of each certificate state. Also the sort order: states that need attention first. */
const TONES = {
  failing: 'bad',
  deferred: 'warning',
  pending: 'warning',
  ineligible: 'warning',
  valid: 'good',
} as const
const ORDER: readonly string[] = Object.keys(TONES)

const COLUMNS: readonly Column<CertificateDocument>[] = [
  { title: 'Name', cell: ({ name }) => <span class="word">{name}</span> },
  { title: 'State', cell: ({ state }) => <State tone={TONES[state]}>{state}</State> },
  {
    title: 'Expires',
    cell: ({ expires, revoked }) =>
      revoked ? 'revoked' : expires && new Date(expires).toLocaleString(),
  },
  {
    title: 'Next attempt',
    cell: ({ next_attempt: next, explanation_url: why }) => (
      <>
        {next && <Until time={next} />}
        {why && <span class="detail">Explanation: {why}</span>}
      </>
    ),
  },
  { title: 'Last error', cell: ({ last_error: error }) => error },
]

interface Props {
  readonly of: CertificatesDocument
  readonly changed: () => void
}

/** Lists the ACME certificates that the cluster manages, with the last error of failed orders. */
export function AutomaticCertificates({ of, changed }: Props): JSX.Element {
  const { directory, account_url: account, certificates } = of
  const mayWrite = useMayWrite()
  const actions: Column<CertificateDocument> = {
    title: 'Actions',
    // Keyed by issue time, so that a new certificate resets the buttons' status messages.
    cell: (one) => <CertificateActions key={one.issued} of={one} changed={changed} />,
  }
  const sorted = certificates.toSorted(
    (a, b) => ORDER.indexOf(a.state) - ORDER.indexOf(b.state) || compareNaturally(a.name, b.name),
  )
  const more = sorted.length - SHOWN_MAX
  return (
    <section class="certificates">
      <h2>Automatic certificates</h2>
      <DataTable
        caption="Automatic certificates"
        columns={mayWrite ? [...COLUMNS, actions] : COLUMNS}
        rows={sorted.slice(0, SHOWN_MAX)}
        keyOf={({ name }) => name}
      />
      <p class="label">
        ACME directory {directory}
        {account && `, account ${account}`}.
        {more > 0 && ` Run piko status certificates to see ${countText(more)} more.`}
      </p>
      {account && <NewAccount changed={changed} />}
    </section>
  )
}

import type { JSX } from 'preact'
import type {
  CertificateDocument,
  CertificatesDocument,
} from '#server/features/acme/certificate-documents.ts'
import { compareNaturally } from '#std/natural-order.ts'
import { useCanWrite } from '../app.ts'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { formatCount } from '../parts/quantities.ts'
import { StatusIndicator } from '../parts/state.tsx'
import { TimeUntil } from '../parts/time.tsx'
import { CertificateActions, NewAccountButton } from './certificate-actions.tsx'

const ROWS_MAX = 20

/**
 * The status colour of each certificate state. The key order is the table's sort order, with states
 * that need attention first.
 */
const TONES = {
  failing: 'bad',
  deferred: 'warning',
  pending: 'warning',
  ineligible: 'warning',
  valid: 'good',
} as const
const STATE_ORDER: readonly string[] = Object.keys(TONES)

const COLUMNS: readonly Column<CertificateDocument>[] = [
  { title: 'Name', cell: ({ name }) => <span class="word">{name}</span> },
  {
    title: 'State',
    cell: ({ state }) => <StatusIndicator tone={TONES[state]}>{state}</StatusIndicator>,
  },
  {
    title: 'Expires',
    cell: ({ expires, revoked }) =>
      revoked ? 'revoked' : expires && new Date(expires).toLocaleString(),
  },
  {
    title: 'Next attempt',
    cell: ({ next_attempt: next, explanation_url: explanationUrl }) => (
      <>
        {next && <TimeUntil time={next} />}
        {explanationUrl && <span class="detail">Explanation: {explanationUrl}</span>}
      </>
    ),
  },
  { title: 'Last error', cell: ({ last_error: error }) => error },
]

/** Lists the ACME certificates that the cluster manages, with the last error of failed orders. */
export function AutomaticCertificates({ status }: { status: CertificatesDocument }): JSX.Element {
  const { directory: directoryUrl, account_url: accountUrl, certificates } = status
  const canWrite = useCanWrite()
  const actionsColumn: Column<CertificateDocument> = {
    title: 'Actions',
    // Keyed by issue time, so that a new certificate resets the buttons' status messages.
    cell: (certificate) => (
      <CertificateActions key={certificate.issued} certificate={certificate} />
    ),
  }
  const sortedCertificates = certificates.toSorted(
    (a, b) =>
      STATE_ORDER.indexOf(a.state) - STATE_ORDER.indexOf(b.state) ||
      compareNaturally(a.name, b.name),
  )
  const hiddenCount = sortedCertificates.length - ROWS_MAX
  return (
    <section class="certificates">
      <h2>Automatic certificates</h2>
      <DataTable
        caption="Automatic certificates"
        columns={canWrite ? [...COLUMNS, actionsColumn] : COLUMNS}
        rows={sortedCertificates.slice(0, ROWS_MAX)}
        getRowKey={({ name }) => name}
      />
      <p class="label">
        ACME directory {directoryUrl}
        {accountUrl && `, account ${accountUrl}`}.
        {hiddenCount > 0 && ` Run piko certificate list to see ${formatCount(hiddenCount)} more.`}
      </p>
      {accountUrl && <NewAccountButton />}
    </section>
  )
}

import type { ComponentChildren, JSX } from 'preact'
import type { CertificatesDocument } from '#server/features/acme/certificate-documents.ts'
import type { BlocksDocument } from '#server/features/blocks/blocks.ts'
import type { LimitsDocument, UnbannedDocument } from '#server/features/limits/limit-documents.ts'
import type {
  RevocationDocument,
  RevocationsDocument,
} from '#server/features/revocations/revocations.ts'
import { assertUnchanged } from '../api/assert-unchanged.ts'
import { useApp, useDocument } from '../app.ts'
import { RevokeToken } from '../forms/token-form.tsx'
import { Action } from '../parts/action.tsx'
import { pluralize, formatCount } from '../parts/quantities.ts'
import { ErrorNotice, MissingNodes, StatusIndicator } from '../parts/state.tsx'
import { Age, TimeUntil } from '../parts/time.tsx'
import { buildHref } from '../router.ts'
import { AutomaticCertificates } from './automatic-certificates.tsx'
import { PortClients, usePorts } from './endpoint-ports.tsx'
import {
  listBans,
  listCertificates,
  sumExceededLimits,
  listKeySets,
  listPorts,
  sumRefusals,
  type NamedTotal,
} from './limit-totals.ts'

/** The security page: port access, certificates, bans, blocks, revocations and rejections. */
export function SecurityPage(): JSX.Element {
  const { value: limits, failure } = useDocument<LimitsDocument>('/limits', 3_000)
  const { value: acme } = useDocument<CertificatesDocument>('/certificates', 5_000)
  const hasAcme = acme?.directory !== undefined
  return (
    <>
      <header class="title">
        <h1>Security</h1>
        <span class="actions">
          <RevokeToken />
        </span>
      </header>
      <ErrorNotice failure={failure} />
      {limits !== undefined && (
        <>
          <MissingNodes nodes={limits.missing_nodes} />
          <div class="columns">
            <Ports limits={limits} />
            {(!hasAcme || listCertificates(limits).length > 0) && <Certificates limits={limits} />}
            <KeySets limits={limits} />
            <Bans limits={limits} />
            <Blocks />
            <Revocations />
            <Totals title="Rejected as unauthorized" totals={sumRefusals(limits)} />
            <Totals title="Limits exceeded" totals={sumExceededLimits(limits)} />
          </div>
          {hasAcme && <AutomaticCertificates status={acme} />}
        </>
      )}
    </>
  )
}

interface LimitsProps {
  readonly limits: LimitsDocument
}

const TCP_PORTS_SHOWN = 10

function Ports({ limits }: LimitsProps): JSX.Element {
  const tcpPorts = usePorts().value?.ports ?? []
  return (
    <section>
      <h2>Port access</h2>
      <ul class="rows ports">
        {listPorts(limits).map(({ port, access, open: isOpen, nodes }) => (
          <li key={`${port} ${access}`}>
            <span>
              <StatusIndicator tone={isOpen ? 'warning' : 'good'}>{port} port</StatusIndicator>
              <span class="detail">{nodes.join(', ')}</span>
            </span>
            <span>{isOpen ? 'no authentication' : access}</span>
          </li>
        ))}
        {tcpPorts.slice(0, TCP_PORTS_SHOWN).map((port) => (
          <li key={`${port.port} ${port.endpoint_id}`}>
            <span>
              <StatusIndicator tone={port.cause === undefined ? 'warning' : 'idle'}>
                TCP port {port.port}
              </StatusIndicator>
              <span class="detail">
                {port.endpoint_id}
                {port.tenant_id !== '' && ` of ${port.tenant_id}`}
              </span>
            </span>
            <span>{port.cause ?? <PortClients port={port} />}</span>
          </li>
        ))}
      </ul>
      <p>
        <a href={buildHref(['access'])}>
          {tcpPorts.length > TCP_PORTS_SHOWN
            ? `All ${formatCount(tcpPorts.length)} TCP ports`
            : 'Review public access'}
        </a>
      </p>
    </section>
  )
}

function Certificates({ limits }: LimitsProps): JSX.Element {
  const { nowMs } = useApp()
  const getExpiryTone = (expiresAt: string, renewBy: string) => {
    if (Date.parse(expiresAt) <= nowMs.value) return 'bad'
    return Date.parse(renewBy) <= nowMs.value ? 'warning' : 'good'
  }
  return (
    <ListSection
      title="Certificates"
      emptyText="No port has a certificate: connections are not encrypted."
    >
      {listCertificates(limits).map(({ port, expires_at: expiresAt, renew_by: renewBy, nodes }) => (
        <li key={`${port} ${expiresAt} ${renewBy}`}>
          <span>
            <StatusIndicator tone={getExpiryTone(expiresAt, renewBy)}>{port} port</StatusIndicator>
            <span class="detail">{nodes.join(', ')}</span>
          </span>
          <span class="number">
            expires <TimeUntil time={expiresAt} />, on {new Date(expiresAt).toLocaleDateString()}
          </span>
        </li>
      ))}
    </ListSection>
  )
}

function KeySets({ limits }: LimitsProps): JSX.Element {
  return (
    <ListSection title="Key sets (JWKS)" emptyText="No port is configured with a JWKS.">
      {listKeySets(limits).map(({ url, keys: keyCount, loaded: isLoaded, nodes }) => (
        <li key={`${url} ${nodes.join()}`}>
          <StatusIndicator tone={isLoaded ? 'good' : 'bad'}>{url}</StatusIndicator>
          <span class="number">{isLoaded ? pluralize(keyCount, 'key') : 'failed to load'}</span>
        </li>
      ))}
    </ListSection>
  )
}

function Bans({ limits }: LimitsProps): JSX.Element {
  const { api } = useApp()
  const unban = async (address: string): Promise<string> => {
    const path = `/bans/${encodeURIComponent(address)}`
    const { missing_nodes: missingNodes } = await api.call<UnbannedDocument>('DELETE', path)
    return missingNodes.length === 0
      ? 'Unbanned.'
      : `${pluralize(missingNodes.length, 'node')} did not respond.`
  }
  return (
    <ListSection title="Banned IP addresses" emptyText="No IP addresses are banned.">
      {listBans(limits).map(({ address, port, until, nodes }) => (
        <li key={`${address} ${port} ${nodes.join()}`}>
          <span>
            {address}
            <span class="detail">
              {port} port on {nodes.join(', ')}, expires <TimeUntil time={until} />
            </span>
          </span>
          <Action label="Unban" question={`Unban ${address}?`} run={async () => unban(address)}>
            <p>This lifts the address’s bans. Access rules and rate limits still apply.</p>
          </Action>
        </li>
      ))}
    </ListSection>
  )
}

function Blocks(): JSX.Element {
  const { value } = useDocument<BlocksDocument>('/blocks', 5_000)
  return (
    <ListSection title="Blocked endpoints" emptyText="No endpoints are blocked.">
      {value?.blocks.map(({ endpoint_id: id, tenant_id: tenant, until, reason }) => (
        <li key={JSON.stringify([tenant, id])}>
          <span>
            <a href={buildHref(['endpoints', id], { tenant })}>{id}</a>
            {reason !== undefined && <span class="detail">{reason}</span>}
          </span>
          <span class="number">
            expires <TimeUntil time={until} />
          </span>
        </li>
      ))}
    </ListSection>
  )
}

function Revocations(): JSX.Element {
  const { api } = useApp()
  const { value } = useDocument<RevocationsDocument>('/tokens/revocations', 5_000)
  const restore = async (shown: RevocationDocument): Promise<string> => {
    const { id } = shown
    await assertUnchanged<RevocationsDocument>(api, '/tokens/revocations', shown, (current) =>
      current.revocations.find((revocation) => revocation.id === id),
    )
    await api.call('DELETE', `/tokens/revocations/${encodeURIComponent(id)}`)
    return ''
  }
  return (
    <ListSection title="Revoked tokens" emptyText="No tokens are revoked.">
      {value?.revocations.map((revocation) => (
        <li key={revocation.id}>
          <span>
            {revocation.id}
            <span class="detail">
              <Age since={revocation.since} /> ago
            </span>
          </span>
          <Action
            label="Restore"
            question={`Restore the tokens ${revocation.id}?`}
            run={async () => restore(revocation)}
          >
            <p>
              These tokens will be accepted again, unless they have expired or another revocation
              covers them.
            </p>
          </Action>
        </li>
      ))}
    </ListSection>
  )
}

function Totals({ title, totals }: { title: string; totals: readonly NamedTotal[] }): JSX.Element {
  return (
    <ListSection title={title} emptyText="None since the nodes started.">
      {totals.map(({ name, total }) => (
        <li key={name}>
          <span>{name}</span>
          <span class="number">{formatCount(total)}</span>
        </li>
      ))}
    </ListSection>
  )
}

interface ListSectionProps {
  readonly title: string
  /** The message to show when the list is empty. */
  readonly emptyText: string
  /** The list items. Undefined until loaded. */
  readonly children: readonly ComponentChildren[] | undefined
}

function ListSection({ title, emptyText, children }: ListSectionProps): JSX.Element {
  return (
    <section>
      <h2>{title}</h2>
      {children?.length === 0 && <p class="label">{emptyText}</p>}
      {children !== undefined && children.length > 0 && <ul class="rows">{children}</ul>}
    </section>
  )
}

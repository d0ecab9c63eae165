import type { ComponentChildren, JSX } from 'preact'
import type { RulesDocument } from '../../src/server/features/access/rule-operations.ts'
import type { CertificatesDocument } from '../../src/server/features/acme/certificate-documents.ts'
import type { BlocksDocument } from '../../src/server/features/blocks/blocks.ts'
import type {
  LimitsDocument,
  UnbannedDocument,
} from '../../src/server/features/limits/limit-documents.ts'
import type { RevocationsDocument } from '../../src/server/features/revocations/revocations.ts'
import { useApp, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { countOf, countText } from '../parts/quantities.ts'
import { Failure, MissingNodes, State } from '../parts/state.tsx'
import { Age, Until } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'
import { AutomaticCertificates } from './automatic-certificates.tsx'
import { EXPIRES_SOON_MS } from './health.ts'
import {
  bansOf,
  certificatesOf,
  exceededLimitsOf,
  keySetsOf,
  portsOf,
  refusalsOf,
  type Total,
} from './limit-totals.ts'

/** The security page: port access, certificates, bans, blocks, revocations and rejections. */
export function SecurityPage(): JSX.Element {
  const { value: limits, failure, refresh } = useDocument<LimitsDocument>('/limits', 3_000)
  const { value: automatic, refresh: reread } = useDocument<CertificatesDocument>(
    '/certificates',
    5_000,
  )
  const hasAutomatic = automatic?.directory !== undefined
  return (
    <>
      <h1>Security</h1>
      <Failure failure={failure} />
      {limits !== undefined && (
        <>
          <MissingNodes nodes={limits.missing_nodes} />
          <div class="columns">
            <InvalidRules />
            <Ports limits={limits} />
            {(!hasAutomatic || certificatesOf(limits).length > 0) && (
              <Certificates limits={limits} />
            )}
            <KeySets limits={limits} />
            <Bans limits={limits} changed={refresh} />
            <Blocks />
            <Revocations />
            <Totals title="Rejected as unauthorized" totals={refusalsOf(limits)} />
            <Totals title="Limits exceeded" totals={exceededLimitsOf(limits)} />
          </div>
          {hasAutomatic && <AutomaticCertificates of={automatic} changed={reread} />}
        </>
      )}
    </>
  )
}

interface LimitsProps {
  readonly limits: LimitsDocument
}

function Ports({ limits }: LimitsProps): JSX.Element {
  const older = limits.nodes.filter(({ ports }) => ports === undefined).map((node) => node.node_id)
  return (
    <section>
      <h2>Port access</h2>
      <ul class="rows ports">
        {portsOf(limits).map(({ port, access, open, nodes }) => (
          <li key={`${port} ${access}`}>
            <span>
              <State tone={open ? 'warning' : 'good'}>{port} port</State>
              <span class="detail">{nodes.join(', ')}</span>
            </span>
            <span>{open ? 'no authentication' : access}</span>
          </li>
        ))}
      </ul>
      {older.length > 0 && <p class="label">Not reported by {older.join(', ')} (older version).</p>}
    </section>
  )
}

function Certificates({ limits }: LimitsProps): JSX.Element {
  const { nowMs } = useApp()
  const toneOf = (end: string, renewBy: string | undefined) => {
    if (Date.parse(end) <= nowMs.value) return 'bad'
    const soonMs = renewBy === undefined ? Date.parse(end) - EXPIRES_SOON_MS : Date.parse(renewBy)
    return soonMs <= nowMs.value ? 'warning' : 'good'
  }
  return (
    <Part title="Certificates" none="No port has a certificate: connections are not encrypted.">
      {certificatesOf(limits).map(({ port, expires_at: end, renew_by: renewBy, nodes }) => (
        <li key={`${port} ${end} ${renewBy}`}>
          <span>
            <State tone={toneOf(end, renewBy)}>{port} port</State>
            <span class="detail">{nodes.join(', ')}</span>
          </span>
          <span class="number">
            expires <Until time={end} />, on {new Date(end).toLocaleDateString()}
          </span>
        </li>
      ))}
    </Part>
  )
}

function KeySets({ limits }: LimitsProps): JSX.Element {
  return (
    <Part title="Key sets (JWKS)" none="No port is configured with a JWKS.">
      {keySetsOf(limits).map(({ url, keys, loaded, nodes }) => (
        <li key={`${url} ${nodes.join()}`}>
          <State tone={loaded ? 'good' : 'bad'}>{url}</State>
          <span class="number">{loaded ? countOf(keys, 'key') : 'failed to load'}</span>
        </li>
      ))}
    </Part>
  )
}

function Bans({ limits, changed }: LimitsProps & { readonly changed: () => void }): JSX.Element {
  const { api } = useApp()
  const lift = async (address: string): Promise<string> => {
    const path = `/bans/${encodeURIComponent(address)}`
    const { missing_nodes: missing } = await api.call<UnbannedDocument>('DELETE', path)
    changed()
    return missing.length === 0 ? 'Unbanned.' : `${countOf(missing.length, 'node')} did not respond.`
  }
  return (
    <Part title="Banned IP addresses" none="No IP addresses are banned.">
      {bansOf(limits).map(({ address, port, until, nodes }) => (
        <li key={`${address} ${port} ${nodes.join()}`}>
          <span>
            {address}
            <span class="detail">
              {port} port on {nodes.join(', ')}, expires <Until time={until} />
            </span>
          </span>
          <Action label="Unban" run={async () => lift(address)} />
        </li>
      ))}
    </Part>
  )
}

function Blocks(): JSX.Element {
  const { value } = useDocument<BlocksDocument>('/blocks', 5_000)
  return (
    <Part title="Blocked endpoints" none="No endpoints are blocked.">
      {value?.blocks.map(({ endpoint_id: id, tenant_id: tenant, until, reason }) => (
        <li key={JSON.stringify([tenant, id])}>
          <span>
            <a href={hrefOf(['endpoints', id], { tenant })}>{id}</a>
            {reason !== undefined && <span class="detail">{reason}</span>}
          </span>
          <span class="number">
            expires <Until time={until} />
          </span>
        </li>
      ))}
    </Part>
  )
}

function InvalidRules(): JSX.Element | undefined {
  const { rules = [] } = useDocument<RulesDocument>('/access/rules?invalid', 5_000).value ?? {}
  if (rules.length === 0) return undefined
  return (
    <Part title="Invalid rules, which deny all requests" none="">
      {rules.map(({ name, invalid }) => (
        <li key={name}>
          <span>
            <State tone="bad">{name}</State>
            <span class="detail">{invalid}</span>
          </span>
        </li>
      ))}
    </Part>
  )
}

function Revocations(): JSX.Element {
  const { api } = useApp()
  const { value, refresh } = useDocument<RevocationsDocument>('/tokens/revocations', 5_000)
  const restore = async (id: string): Promise<string> => {
    await api.call('DELETE', `/tokens/revocations/${encodeURIComponent(id)}`)
    refresh()
    return 'The tokens are valid again.'
  }
  return (
    <Part title="Revoked tokens" none="No tokens are revoked.">
      {value?.revocations.map(({ id, since }) => (
        <li key={id}>
          <span>
            {id}
            <span class="detail">
              <Age of={since} /> ago
            </span>
          </span>
          <Action
            label="Restore"
            question="Clients and agents with these tokens will be able to connect again."
            run={async () => restore(id)}
          />
        </li>
      ))}
    </Part>
  )
}

function Totals({ title, totals }: { title: string; totals: readonly Total[] }): JSX.Element {
  return (
    <Part title={title} none="None since the nodes started.">
      {totals.map(({ name, total }) => (
        <li key={name}>
          <span>{name}</span>
          <span class="number">{countText(total)}</span>
        </li>
      ))}
    </Part>
  )
}

interface PartProps {
  readonly title: string
  /** The message to show when the list is empty. */
  readonly none: string
  /** The list items. Undefined until loaded. */
  readonly children: readonly ComponentChildren[] | undefined
}

function Part({ title, none, children }: PartProps): JSX.Element {
  return (
    <section>
      <h2>{title}</h2>
      {children?.length === 0 && <p class="label">{none}</p>}
      {children !== undefined && children.length > 0 && <ul class="rows">{children}</ul>}
    </section>
  )
}

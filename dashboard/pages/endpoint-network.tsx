import type { JSX } from 'preact'
import type { TunnelDocument } from '#server/features/presence/tunnel-operations.ts'
import type { ServiceDocument } from '#server/features/services/service-operations.ts'
import { compareNaturally } from '#std/natural-order.ts'
import { ServiceActions } from '../forms/service-form.tsx'
import { PropertyList } from '../parts/property-list.tsx'
import { formatNames } from '../parts/format-names.ts'
import { pluralize, formatCount } from '../parts/quantities.ts'
import { StatusIndicator } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { buildHref } from '../router.ts'
import { NetworkLink } from './services-page.tsx'

/** One listener that serves a network, with all of its tunnels. */
interface Replica {
  readonly id: string
  readonly name: string
  readonly tunnels: readonly TunnelDocument[]
  /** The replica's allowlist. Undefined if the agent doesn't report it. */
  readonly allow: ReadonlySet<string> | undefined
}

function groupByReplica(allTunnels: readonly TunnelDocument[]): Replica[] {
  const groups = new Map<string, TunnelDocument[]>()
  for (const tunnel of allTunnels) {
    const id = tunnel.agent?.listener_id || tunnel.id
    groups.set(id, [...(groups.get(id) ?? []), tunnel])
  }
  const replicas = [...groups].map(([id, tunnels]) => {
    const allow = tunnels.find(({ network }) => network?.allow !== undefined)?.network?.allow
    return {
      id,
      name: tunnels[0]?.agent?.name || 'Unnamed',
      tunnels,
      allow: allow && new Set(allow),
    }
  })
  return replicas.toSorted((a, b) => compareNaturally(`${a.name} ${a.id}`, `${b.name} ${b.id}`))
}

/** A card that lists the agents serving a network. */
export function Replicas({ tunnels }: { tunnels: readonly TunnelDocument[] }): JSX.Element {
  const replicas = groupByReplica(tunnels)
  return (
    <section class="card">
      <header>
        <h2>Replicas</h2>
        <span class="label">{formatCount(replicas.length)}</span>
      </header>
      {replicas.length === 0 && <p class="label">No agent is connected.</p>}
      <ul class="rows">
        {replicas.map((replica) => (
          <ReplicaRow key={replica.id} replica={replica} />
        ))}
      </ul>
    </section>
  )
}

function ReplicaRow({ replica: { name, tunnels } }: { replica: Replica }): JSX.Element {
  const { agent, remote_addr: remoteAddr = '' } = tunnels[0] ?? {}
  const isUnresponsive = tunnels.every(({ silent }) => silent === true)
  const details = [remoteAddr.replace(/:\d+$/, ''), agent?.version, agent?.platform]
  return (
    <li>
      <span>
        <StatusIndicator tone={isUnresponsive ? 'bad' : 'good'}>
          <a class="name" href={buildHref(['agents'], { q: agent?.name })}>
            {name}
          </a>
          {isUnresponsive && ' is not responding'}
        </StatusIndicator>
        <span class="detail">{details.filter(Boolean).join(' · ')}</span>
      </span>
      <span class="number">
        {pluralize(tunnels.length, 'tunnel')}
        <span class="detail">
          {formatNames([...new Set(tunnels.map((tunnel) => tunnel.node_id))])}
        </span>
      </span>
    </li>
  )
}

/**
 * A card that shows the union of the replicas' allowlists. If only some replicas allow an entry,
 * the entry is tagged with the names of those replicas.
 */
export function Allowlist({ tunnels }: { tunnels: readonly TunnelDocument[] }): JSX.Element {
  const replicas = groupByReplica(tunnels)
  const reportingReplicas = replicas.filter(({ allow }) => allow !== undefined)
  const unreportedNames = replicas
    .filter(({ allow }) => allow === undefined)
    .map(({ name }) => name)
  const entries = [...new Set(reportingReplicas.flatMap(({ allow = [] }) => [...allow]))]
  return (
    <section class="card">
      <header>
        <h2>Allowlist</h2>
        <span class="label">Only the agents can change it</span>
      </header>
      {entries.length > 0 && (
        <ul class="rows scrolling" tabIndex={0} aria-label="Allowlist">
          {entries.toSorted(compareNaturally).map((entry) => {
            const replicaNames = reportingReplicas
              .filter(({ allow }) => allow?.has(entry))
              .map(({ name }) => name)
            return (
              <li key={entry}>
                <code>{entry}</code>
                {replicaNames.length < reportingReplicas.length && (
                  <span class="tag warning">only {formatNames(replicaNames)}</span>
                )}
              </li>
            )
          })}
        </ul>
      )}
      {replicas.length === 0 && <p class="label">Available only while an agent is connected.</p>}
      {unreportedNames.length > 0 && (
        <p class="label">
          Not reported by {formatNames(unreportedNames)}. Agents can withhold their allowlist.
        </p>
      )}
    </section>
  )
}

/** A card that describes the target of a network service. */
export function ServiceTarget({ service }: { readonly service: ServiceDocument }): JSX.Element {
  const { target, protocol, host, server_name: serverName, since } = service
  const hostModes = new Map([
    ['preserve', 'preserved from the client'],
    ['rewrite', serverName ?? 'rewritten to the target'],
  ])
  return (
    <section class="card">
      <header>
        <h2>Target</h2>
        <ServiceActions service={service} />
      </header>
      <PropertyList
        entries={[
          ['Address', <code key="target">{target}</code>],
          ['Network', <NetworkLink key="via" service={service} />],
          ['Protocol', protocol.toUpperCase()],
          ['Host header', host && (hostModes.get(host) ?? host)],
          ['Server name', serverName],
          ['Trusts', protocol === 'https' ? <TrustedCas key="trust" service={service} /> : ''],
          ['Changed', [<Age key="since" since={since} />, ' ago']],
        ]}
      />
    </section>
  )
}

function TrustedCas({ service }: { readonly service: ServiceDocument }): JSX.Element {
  if (service.insecure_skip_verify === true)
    return <StatusIndicator tone="warning">any certificate</StatusIndicator>
  const source = service.root_cas === undefined ? 'the agent’s' : 'custom'
  return <>{source} CAs</>
}

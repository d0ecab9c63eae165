import type { JSX } from 'preact'
import type { TunnelDocument } from '../../src/server/features/presence/tunnel-operations.ts'
import type { ServiceDocument } from '../../src/server/features/services/service-operations.ts'
import { compareNaturally } from '../../src/std/natural-order.ts'
import { Facts } from '../parts/facts.tsx'
import { namesText } from '../parts/names-text.ts'
import { countOf, countText } from '../parts/quantities.ts'
import { State } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'
import { NetworkLink } from './services-page.tsx'

/** One listener that serves a network, with all of its tunnels. */
interface Replica {
  readonly id: string
  readonly name: string
  readonly tunnels: readonly TunnelDocument[]
  /** The replica's allowlist. Undefined if the agent doesn't report it. */
  readonly allow: ReadonlySet<string> | undefined
}

function replicasOf(all: readonly TunnelDocument[]): Replica[] {
  const groups = new Map<string, TunnelDocument[]>()
  for (const tunnel of all) {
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
  const replicas = replicasOf(tunnels)
  return (
    <section class="card">
      <header>
        <h2>Replicas</h2>
        <span class="label">{countText(replicas.length)}</span>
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
  const { agent, remote_addr: from = '' } = tunnels[0] ?? {}
  const isSilent = tunnels.every(({ silent }) => silent === true)
  const about = [from.replace(/:\d+$/, ''), agent?.version, agent?.platform]
  return (
    <li>
      <span>
        <State tone={isSilent ? 'bad' : 'good'}>
          <a class="name" href={hrefOf(['agents'], { q: agent?.name })}>
            {name}
          </a>
          {isSilent && ' is not responding'}
        </State>
        <span class="detail">{about.filter(Boolean).join(' · ')}</span>
      </span>
      <span class="number">
        {countOf(tunnels.length, 'tunnel')}
        <span class="detail">{namesText([...new Set(tunnels.map((one) => one.node_id))])}</span>
      </span>
    </li>
  )
}

/**
 * A card that merges the replicas' allowlists. An entry that only some replicas have is tagged with
 * their names.
 */
export function AllowList({ tunnels }: { tunnels: readonly TunnelDocument[] }): JSX.Element {
  const replicas = replicasOf(tunnels)
  const telling = replicas.filter(({ allow }) => allow !== undefined)
  const silent = replicas.filter(({ allow }) => allow === undefined).map(({ name }) => name)
  const entries = [...new Set(telling.flatMap(({ allow = [] }) => [...allow]))]
  return (
    <section class="card">
      <header>
        <h2>Allowlist</h2>
        <span class="label">Only the agents can change it</span>
      </header>
      {entries.length > 0 && (
        <ul class="rows scrolling" tabIndex={0} aria-label="Allowlist">
          {entries.toSorted(compareNaturally).map((entry) => {
            const having = telling.filter(({ allow }) => allow?.has(entry)).map(({ name }) => name)
            return (
              <li key={entry}>
                <code>{entry}</code>
                {having.length < telling.length && (
                  <span class="tag warning">only {namesText(having)}</span>
                )}
              </li>
            )
          })}
        </ul>
      )}
      {replicas.length === 0 && <p class="label">Available only while an agent is connected.</p>}
      {silent.length > 0 && (
        <p class="label">
          Not reported by {namesText(silent)}. Agents can withhold their allowlist, and older
          versions do not report it.
        </p>
      )}
    </section>
  )
}

/** A card that describes the target of a network service. */
export function ServiceTarget({ service }: { readonly service: ServiceDocument }): JSX.Element {
  const { target, protocol, host, server_name: serverName, since } = service
  const hosts = new Map([
    ['preserve', 'preserved from the client'],
    ['rewrite', serverName ?? 'rewritten to the target'],
  ])
  return (
    <section class="card">
      <h2>Target</h2>
      <Facts
        facts={[
          ['Address', <code key="target">{target}</code>],
          ['Network', <NetworkLink key="via" service={service} />],
          ['Protocol', protocol.toUpperCase()],
          ['Host header', host && (hosts.get(host) ?? host)],
          ['Server name', serverName],
          ['Trusts', protocol === 'https' ? <Trust key="trust" service={service} /> : ''],
          ['Changed', [<Age key="since" of={since} />, ' ago']],
        ]}
      />
    </section>
  )
}

function Trust({ service }: { readonly service: ServiceDocument }): JSX.Element {
  if (service.insecure_skip_verify === true) return <State tone="warning">any certificate</State>
  const whose = service.root_cas === undefined ? 'the agent’s' : 'custom'
  return <>{whose} CAs</>
}

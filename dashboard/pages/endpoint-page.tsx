import type { JSX } from 'preact'
import type { AddressesDocument } from '../../src/server/features/nodes/addresses.ts'
import type { EndpointDetailDocument } from '../../src/server/features/presence/endpoint-operations.ts'
import type { TrafficDocument } from '../../src/server/features/traffic/traffic-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { Command } from '../parts/command.tsx'
import { FailureCauses } from '../parts/failure-causes.tsx'
import { Empty, Failure, MissingNodes, State } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { TrafficCharts } from '../parts/traffic-charts.tsx'
import { hrefOf } from '../router.ts'
import { CaptureLink } from './captures.tsx'
import { CapturePage } from './capture-page.tsx'
import { ClientCommands, type CommandEndpoint } from './client-commands.ts'
import { recentFailures } from './health.ts'
import { EndpointAccess } from './endpoint-access.tsx'
import { EndpointBlock, useBlock } from './endpoint-block.tsx'
import { TunnelTable } from './tunnel-table.tsx'

/** One endpoint: its tunnels, its traffic, and how to reach it. */
export function EndpointPage(): JSX.Element {
  const { path, query } = useApp().router.route.value
  const id = path[1] ?? ''
  const tenantId = query.get('tenant') ?? ''
  const View = path[2] === 'capture' ? CapturePage : EndpointView
  return <View key={JSON.stringify([tenantId, id])} endpoint={{ id, tenantId }} />
}

interface ViewProps {
  readonly endpoint: Required<CommandEndpoint>
}

function EndpointView({ endpoint }: ViewProps): JSX.Element {
  const { id, tenantId } = endpoint
  const tenant = tenantId === '' ? '' : `&tenant=${encodeURIComponent(tenantId)}`
  const name = encodeURIComponent(id)
  const { value, failure, refresh } = useDocument<EndpointDetailDocument>(
    `/endpoints/${name}?${tenant.slice(1)}`,
    2_000,
  )
  const { value: traffic } = useDocument<TrafficDocument>(
    `/traffic?endpoint=${name}${tenant}`,
    5_000,
  )
  const block = useBlock(endpoint)
  const isUnknown = failure?.status === 404
  const hasTraffic = traffic?.points.some(({ requests }) => requests > 0) === true
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={hrefOf(['endpoints'])}>
            Endpoints
          </a>{' '}
          / {id}
          {tenantId !== '' && <span class="label"> of {tenantId}</span>}
        </h1>
        {value !== undefined && !isUnknown && <Presence endpoint={value} traffic={traffic} />}
        <CaptureLink endpoint={endpoint} />
        <EndpointBlock endpoint={endpoint} block={block} />
      </header>
      {!isUnknown && <Failure failure={failure} />}
      {isUnknown && block.value === undefined && <Unknown endpoint={endpoint} />}
      {traffic !== undefined && (hasTraffic || !isUnknown) && <TrafficCharts traffic={traffic} />}
      {value !== undefined && !isUnknown && (
        <section>
          <h2>Tunnels</h2>
          <MissingNodes nodes={value.missing_nodes} />
          <TunnelTable tunnels={value.connected} changed={refresh} />
        </section>
      )}
      <EndpointAccess endpoint={endpoint} />
      {(hasTraffic || !isUnknown) && (
        <div class="columns">
          <section>
            <h2>Why requests failed in 15 min</h2>
            {traffic !== undefined && <FailureCauses of={traffic} />}
            <p>
              <a href={hrefOf(['requests'], { endpoint: id, tenant: tenantId })}>
                Watch its requests
              </a>
            </p>
          </section>
          <section>
            <h2>Send a request</h2>
            <ClientCommand endpoint={endpoint} />
          </section>
        </div>
      )}
    </>
  )
}

interface PresenceProps {
  readonly endpoint: EndpointDetailDocument
  readonly traffic: TrafficDocument | undefined
}

function Presence({ endpoint, traffic }: PresenceProps): JSX.Element {
  const { state, online_since: online, gone_since: gone, first_seen: first } = endpoint
  const title = `First seen ${new Date(first).toLocaleString()}`
  const isFailing = traffic !== undefined && recentFailures(traffic) > 0
  return (
    <span title={title}>
      {state === 'online' ? (
        <State tone={isFailing ? 'warning' : 'good'}>
          Online for <Age of={online} />
          {isFailing && ', but requests fail'}
        </State>
      ) : (
        <State tone="bad">
          Gone for <Age of={gone ?? online} />
        </State>
      )}
    </span>
  )
}

function Unknown({ endpoint }: ViewProps): JSX.Element {
  const { value: addresses } = useDocument<AddressesDocument>('/addresses', 60_000)
  return (
    <Empty title="No agent has registered this endpoint lately.">
      <p>Requests for it get 502. This command connects a service at port 3000:</p>
      {addresses !== undefined && (
        <Command text={new ClientCommands(addresses, location.hostname).agent(endpoint, 3000)} />
      )}
    </Empty>
  )
}

function ClientCommand({ endpoint }: ViewProps): JSX.Element | null {
  const { value: addresses } = useDocument<AddressesDocument>('/addresses', 60_000)
  if (addresses === undefined) return null
  return <Command text={new ClientCommands(addresses, location.hostname).curl(endpoint)} />
}

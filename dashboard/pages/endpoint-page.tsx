import type { JSX } from 'preact'
import type { AddressesDocument } from '#server/features/nodes/addresses.ts'
import type { EndpointDetailDocument } from '#server/features/presence/endpoint-operations.ts'
import type { ServiceDocument } from '#server/features/services/service-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { AddService } from '../forms/service-form.tsx'
import { Command } from '../parts/command.tsx'
import { ErrorNotice, MissingNodes } from '../parts/state.tsx'
import { TrafficSection, useTraffic } from '../parts/traffic-section.tsx'
import { buildHref } from '../router.ts'
import { CaptureLink } from './captures.tsx'
import { CapturePage } from './capture-page.tsx'
import { ClientCommands, type CommandEndpoint, pickLocalPort } from '#cli/api/client-commands.ts'
import { HealthCard } from './health-card.tsx'
import { AccessSummary, EndpointAccess, NetworkAccess, SendRequest } from './endpoint-access.tsx'
import { EndpointBlock, useBlock } from './endpoint-block.tsx'
import { Allowlist, Replicas, ServiceTarget } from './endpoint-network.tsx'
import { EndpointPorts } from './endpoint-ports.tsx'
import { EndpointUrl } from './endpoint-url.tsx'
import { type ServicesDocument, ServiceTable, useService, useServices } from './services-page.tsx'
import { TunnelTable } from './tunnel-table.tsx'

/** The endpoint detail page: URL, health and access first, then traffic and tunnels. */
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
  const tenantQuery = tenantId === '' ? '' : `tenant=${encodeURIComponent(tenantId)}`
  const detailPath = `/endpoints/${encodeURIComponent(id)}?${tenantQuery}`
  const { value, failure } = useDocument<EndpointDetailDocument>(detailPath, 2_000)
  const health = useTraffic(endpoint).value?.health
  const { service, isLoaded } = useService(endpoint)
  const { value: services } = useServices({ via: id, tenant: tenantId })
  const block = useBlock(endpoint)
  const isNotFound = failure?.status === 404
  const detail = isNotFound ? undefined : value
  // An endpoint is a network if its agents report it as one. An offline endpoint counts as a
  // network if network services route through it.
  const isNetwork =
    detail?.network !== undefined ||
    (detail?.state !== 'online' && services?.services[0] !== undefined)
  const isPlainEndpoint = isLoaded && !service && !isNetwork
  const showsTraffic = health !== undefined || (isPlainEndpoint && !isNotFound)
  const isUnregistered = isNotFound && isPlainEndpoint && block === undefined
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={buildHref(['endpoints'])}>
            Endpoints
          </a>{' '}
          / {id}
          {tenantId !== '' && <span class="label"> of {tenantId}</span>}{' '}
          {(isNetwork || service) && <span class="tag">{service ? 'Service' : 'Network'}</span>}
        </h1>
        {!isNetwork && service?.protocol !== 'tcp' && <CaptureLink endpoint={endpoint} />}
        <EndpointBlock endpoint={endpoint} block={block} />
      </header>
      <EndpointUrl endpoint={endpoint} />
      {!isNotFound && <ErrorNotice failure={failure} />}
      {isLoaded && (detail !== undefined || isNotFound) && (
        <div class="cards filled summary">
          <HealthCard detail={detail} health={health} service={service} />
          <section class="card">
            <AccessSummary endpoint={endpoint} />
            {service && <NetworkAccess endpoint={{ id: service.via, tenantId }} />}
          </section>
          {isPlainEndpoint && (
            <section class="card">
              <ConnectInstructions
                endpoint={endpoint}
                port={detail?.connected[0]?.tcp_only ? 7000 : undefined}
              />
            </section>
          )}
        </div>
      )}
      {isUnregistered && <UnregisteredEndpoint endpoint={endpoint} />}
      {service && <ServiceDetails endpoint={endpoint} service={service} />}
      {isNetwork && <NetworkDetails endpoint={endpoint} detail={detail} services={services} />}
      {showsTraffic && <TrafficSection endpoint={endpoint} />}
      <EndpointAccess endpoint={endpoint} />
      {!isNetwork && <EndpointPorts endpoint={endpoint} />}
      {detail !== undefined && (
        <section>
          <h2>{service ? 'Network tunnels' : 'Tunnels'}</h2>
          <MissingNodes nodes={detail.missing_nodes} />
          <TunnelTable tunnels={detail.connected} />
        </section>
      )}
    </>
  )
}

function ServiceDetails({
  endpoint,
  service,
}: ViewProps & { service: ServiceDocument }): JSX.Element {
  const port = service.protocol === 'tcp' ? pickLocalPort(service.target) : undefined
  return (
    <div class="kind">
      <div class="cards filled">
        <ServiceTarget service={service} />
        <section class="card">
          <ConnectInstructions endpoint={endpoint} port={port} />
        </section>
      </div>
    </div>
  )
}

/** Shows the client command: `piko forward` if a local `port` is given (TCP), otherwise curl. */
function ConnectInstructions({
  endpoint,
  port,
}: ViewProps & { port: number | undefined }): JSX.Element {
  return port === undefined ? (
    <SendRequest endpoint={endpoint} />
  ) : (
    <>
      <h2>Connect to it</h2>
      <ClientCommand buildCommand={(commands) => commands.forwardCommand(endpoint, port)} />
      <p class="label">Clients can then connect to localhost:{port}.</p>
    </>
  )
}

interface NetworkProps extends ViewProps {
  readonly detail: EndpointDetailDocument | undefined
  readonly services: ServicesDocument | undefined
}

/** Matches an allowlist entry with a single host and a single port. */
const SINGLE_TARGET_PATTERN = /^[\w[][\w.:\]-]*:\d+$/

function NetworkDetails({ endpoint, detail, services }: NetworkProps): JSX.Element {
  const tunnels = detail?.connected ?? []
  const target = detail?.network?.allow
    ?.filter((entry) => SINGLE_TARGET_PATTERN.test(entry))
    .find((entry) => tunnels.every(({ network }) => network?.allow?.includes(entry)))
  return (
    <div class="kind">
      <div class="cards filled">
        <Replicas tunnels={tunnels} />
        <Allowlist tunnels={tunnels} />
        <section class="card">
          <h2>Access its targets</h2>
          <p class="label">All targets, through a SOCKS proxy at localhost:1080:</p>
          <ClientCommand buildCommand={(commands) => commands.socksCommand(endpoint)} />
          {target !== undefined && (
            <>
              <p class="label">A single target, at localhost:{pickLocalPort(target)}:</p>
              <ClientCommand
                buildCommand={(commands) =>
                  commands.forwardCommand(endpoint, pickLocalPort(target), target)
                }
              />
            </>
          )}
        </section>
      </div>
      <section>
        <header class="section-title">
          <h2>Services</h2>
          <AddService initial={{ via: endpoint.id, tenant: endpoint.tenantId }} />
        </header>
        {services?.services.length === 0 && (
          <p class="label">None. A network service exposes a single target as an endpoint.</p>
        )}
        {services?.services[0] !== undefined && <ServiceTable page={services} />}
      </section>
    </div>
  )
}

function UnregisteredEndpoint({ endpoint }: ViewProps): JSX.Element {
  return (
    <section>
      <h2>Connect an agent</h2>
      <p>To expose a service on port 3000, run:</p>
      <ClientCommand buildCommand={(commands) => commands.agentCommand(endpoint, 3000)} />
    </section>
  )
}

function ClientCommand({
  buildCommand,
}: {
  buildCommand: (commands: ClientCommands) => string
}): JSX.Element | null {
  const { value: addresses } = useDocument<AddressesDocument>('/addresses', 60_000)
  if (addresses === undefined) return null
  return <Command text={buildCommand(new ClientCommands(addresses, location.hostname))} />
}

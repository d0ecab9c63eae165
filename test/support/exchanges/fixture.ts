import { randomUUID } from 'node:crypto'
import { expect, type TestContext } from 'vitest'
import { listen } from '#sdk/index.ts'
import type { LogFields } from '#io/log/logger.ts'
import { cleanUp } from '../runner/clean-up.ts'
import { waitForEndpoint, metricOf, startCluster, type ClusterMember } from '../piko/cluster.ts'
import { ENDPOINT, startAgent, type RunningAgent } from '../piko/piko.ts'
import { RawService } from '../http/raw-service.ts'
import { connectClient } from './exchange-client.ts'
import type { ExchangeClient, Protocol, SentHeaders } from './exchange-client.ts'
import { eventually } from '../runner/eventually.ts'

/**
 * The routes from a client to the service:
 *
 *     local node    client ──────────▶ owner ─▶ agent ────▶ service
 *     relayed       client ─▶ other ─▶ owner ─▶ agent ────▶ service
 *     SDK listener  client ──────────▶ owner ─▶ listener ─▶ service
 */
export type Place = 'local node' | 'relayed' | 'SDK listener'

const SDK_ENDPOINT = 'sdk'

export interface SiteOptions {
  /** The flags of both nodes. */
  readonly flags?: readonly string[]
  /** More endpoints that lead to the service. */
  readonly endpointIds?: readonly string[]
}

/** The nodes, agents and service that a group of cases shares. */
export interface Site {
  readonly owner: ClusterMember
  readonly other: ClusterMember
  readonly agent: RunningAgent
  readonly service: RawService
}

export async function startSite({ flags = [], endpointIds = [] }: SiteOptions): Promise<Site> {
  const service = await RawService.start()
  cleanUp(async () => service.close())
  const [owner, other] = (await startCluster(2, { flags })) as [ClusterMember, ClusterMember]
  const { upstream } = owner.addresses
  const agent = await startAgent(upstream, service)
  for (const endpointId of endpointIds) await startAgent(upstream, service, { endpointId })
  const listener = await listen(SDK_ENDPOINT, { url: `http://127.0.0.1:${upstream.port}` })
  cleanUp(async () => listener.shutdown())
  listener.forwardTo(service.port)
  for (const endpointId of [ENDPOINT, ...endpointIds]) {
    await waitForEndpoint(other, owner.id, { endpointId })
  }
  await owner.log.entry('upstream connected', (fields) => fields['endpoint-id'] === SDK_ENDPOINT)
  return { owner, other, agent, service }
}

/** Waits until a metric of a node has a value. */
export async function reaches(node: ClusterMember, line: string, value: number): Promise<void> {
  const check = async () => expect([line, await metricOf(node, line)]).toEqual([line, value])
  await eventually(check)
}

/** Waits until no node has a request in flight. */
export async function idle({ owner, other }: Site): Promise<void> {
  for (const node of [owner, other]) await reaches(node, 'piko_proxy_requests_in_flight', 0)
}

/** The fixture of one run of a case: the site, and a client for the run's protocol and route. */
export type Fixture = Awaited<ReturnType<typeof startFixture>>
export type FixtureClient = ReturnType<typeof fixtureClient>

export async function startFixture(
  site: Site,
  protocol: Protocol,
  place: Place,
  { onTestFinished }: TestContext,
) {
  const { owner, other, service } = site
  const node = place === 'relayed' ? other : owner
  const own = { endpointId: randomUUID(), upstreams: 0 }
  let endpointId = place === 'SDK listener' ? SDK_ENDPOINT : ENDPOINT

  /** Connects another client. */
  const connect = async (to = node, speaking = protocol): Promise<FixtureClient> => {
    const client = await connectClient(speaking, to.addresses.proxy)
    const connected = fixtureClient(client, service, () => endpointId)
    onTestFinished(connected.kill)
    return connected
  }

  /** Starts an agent for an endpoint that only this case uses, and sends later requests there. */
  const serve = async (
    target: { readonly port: number },
    flags: readonly string[] = [],
    start = startAgent,
  ) => {
    endpointId = own.endpointId
    own.upstreams += 1
    const agent = await start(owner.addresses.upstream, target, { endpointId, flags })
    const isOwn = (fields: LogFields) => fields['endpoint-id'] === endpointId
    const connected = () => owner.log.fieldsOf('upstream connected').filter(isOwn).length
    await owner.log.entry(
      'upstream connected',
      (fields) => isOwn(fields) && connected() === own.upstreams,
    )
    if (place === 'relayed') await waitForEndpoint(other, owner.id, own)
    return agent
  }

  return { ...site, ...(await connect()), protocol, place, node, connect, serve }
}

function fixtureClient(client: ExchangeClient, service: RawService, endpointId: () => string) {
  /** Sends the head of a request. */
  const send = (method: string, fields: SentHeaders = {}, path = '/') => {
    const headers = { host: 'a.example', 'x-piko-endpoint': endpointId(), ...fields }
    return client.send({ method, path, headers })
  }
  return {
    sockets: client.sockets,
    send,
    /** Sends a GET, and waits for its response. */
    get: async (fields?: SentHeaders) => send('GET', fields).response(),
    /** Sends the head of a request, and waits until the service has it on a new connection. */
    open: async (method: string, fields?: SentHeaders, path?: string) => {
      const exchange = send(method, fields, path)
      const peer = await service.connection()
      return { client: exchange, peer, ...(await peer.head()) }
    },
    /** Resets its connections. */
    kill: (): void => {
      for (const socket of client.sockets) {
        if (socket.writable) socket.resetAndDestroy()
        else socket.destroy()
      }
    },
  }
}

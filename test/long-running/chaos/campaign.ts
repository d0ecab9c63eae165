import { Agent as HttpAgent } from 'node:http'
import { Agent } from '#agent/agent.ts'
import { agentHttpConfig, fromHttpConfig } from '#agent/settings.ts'
import type { AgentConfig } from '#agent/settings.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { openLog } from '#io/log/json-logger.ts'
import { serverConfig } from '#server/settings.ts'
import { Server } from '#server/server.ts'
import { seededRandom } from '#std/prng.ts'
import type { Random } from '#std/prng.ts'
import { checkedRequest } from './checked-client.ts'
import type { Verdict } from './checked-client.ts'
import { PatternService } from './pattern-service.ts'
import { FaultInjector } from './fault-injector.ts'

export interface CampaignOptions {
  readonly seed: number
  /** Requests in flight at once. */
  readonly clients: number
  /** Called before each request: whether to continue. */
  readonly shouldContinue: (requests: number) => boolean
}

export interface CampaignReport {
  readonly verdicts: Readonly<Record<Verdict, number>>
  readonly kills: number
  /** Requests and streams that remained at the end; all zero if nothing leaks. */
  readonly leftovers: Readonly<Record<string, number>>
  /** The number of correct responses after the faults ended, of CLEAN_REQUESTS. */
  readonly cleanAnswers: number
}

export const CLEAN_REQUESTS = 50

const ENDPOINT = 'chaos'
/** The others carry the traffic while one reconnects. */
const AGENTS = 4
const PORTS = ['proxy', 'upstream', 'admin'].map((port) => `--${port}.bind-addr=127.0.0.1:0`)
const SERVER_FLAGS = [...PORTS, '--cluster.gossip.bind-addr=127.0.0.1:0', '--proxy.timeout=3s']

/** How long all requests may take to end after the traffic stopped. */
const SETTLE_MS = 20_000

/**
 * Sends traffic through a node and an agent to a service. On each hop, a fault injector (✂) breaks
 * connections at a random byte:
 *
 *     checked clients ──✂──▶ node ◀──✂── agent ──✂──▶ pattern service
 *
 * Every complete response must be correct, and at the end no request or stream may remain.
 */
export async function runCampaign(options: CampaignOptions): Promise<CampaignReport> {
  const random = seededRandom(options.seed)
  // Log lines are dropped, so that growing memory is that of the product.
  const { logger } = openLog({ level: 'info', format: 'json', subsystems: [] }, { write: () => {} })
  const service = await PatternService.start()
  const server = new Server(loadConfig(serverConfig, { argv: SERVER_FLAGS }), logger)
  const ports = await server.start()
  const hop = async (port: number, rate: number, offsetScale: number): Promise<FaultInjector> =>
    FaultInjector.start({ port, random, rate, offsetScale })
  const serviceHop = await hop(service.port, 0.2, 1)
  // Tunnels live longer, or there would be none to carry requests.
  const tunnelHop = await hop(ports.upstream.port, 0.8, 1_000)
  const clientHop = await hop(ports.proxy.port, 0.2, 1)
  const hops = [serviceHop, tunnelHop, clientHop]
  const settings = agentSettings(tunnelHop.port, serviceHop.port)
  const agents = Array.from({ length: AGENTS }, () => new Agent(settings, logger))
  for (const agent of agents) await agent.start()

  const verdicts = await sendTraffic(options, clientHop.port, random)
  for (const injector of hops) injector.disable()
  const leftovers = await settled(async () => ({
    requests: await metric(ports.admin.port, 'piko_proxy_requests_in_flight'),
    streams: await metric(ports.admin.port, 'piko_upstreams_open_streams'),
    exchanges: agents.reduce((sum, agent) => sum + agent.exchangeCount, 0),
  }))
  // Waits for agents that are reconnecting.
  await settled(async () => ({
    missing: AGENTS - (await metric(ports.admin.port, 'piko_upstreams_connected_upstreams')),
  }))
  const cleanAnswers = await sendClean(ports.proxy.port, random)
  await Promise.all(agents.map(async (agent) => agent.shutdown()))
  await server.shutdown()
  for (const injector of hops) injector.close()
  service.close()
  const kills = hops.reduce((sum, injector) => sum + injector.kills, 0)
  return { verdicts, kills, leftovers, cleanAnswers }
}

const AGENT_FLAGS = [
  '--grace-period=5s',
  '--timeout=2s',
  '--access-log.disable',
  '--http-client.idle-conn-timeout=1s',
]

function agentSettings(upstreamPort: number, servicePort: number): AgentConfig {
  const url = `--connect.url=http://127.0.0.1:${upstreamPort}`
  const config = loadConfig(agentHttpConfig, { argv: [url, ...AGENT_FLAGS] })
  return fromHttpConfig(config, [{ endpointId: ENDPOINT, addr: `127.0.0.1:${servicePort}` }])
}

async function sendTraffic(
  { clients, shouldContinue }: CampaignOptions,
  port: number,
  random: Random,
): Promise<Record<Verdict, number>> {
  const verdicts = { right: 0, broken: 0, refused: 0, wrong: 0 }
  const agent = new HttpAgent({ keepAlive: true, maxSockets: clients })
  let requests = 0
  const client = async (): Promise<void> => {
    while (shouldContinue(requests)) {
      requests += 1
      verdicts[await checkedRequest({ port, endpointId: ENDPOINT, random, agent })] += 1
    }
  }
  await Promise.all(Array.from({ length: clients }, client))
  agent.destroy()
  return verdicts
}

/** Sends requests without faults, which must all succeed. */
async function sendClean(port: number, random: Random): Promise<number> {
  const agent = new HttpAgent({ keepAlive: false })
  const noWhims: Random = () => 0.2 + 0.8 * random()
  let right = 0
  for (let i = 0; i < CLEAN_REQUESTS; i++) {
    const verdict = await checkedRequest({ port, endpointId: ENDPOINT, random: noWhims, agent })
    if (verdict === 'right') right += 1
  }
  return right
}

async function metric(adminPort: number, name: string): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${adminPort}/metrics`)
  const line = (await response.text()).split('\n').find((text) => text.startsWith(`${name} `))
  return Number(line?.split(' ')[1] ?? Number.NaN)
}

/** Repeats `count` until all values are zero or the time is up. */
async function settled(
  count: () => Promise<Record<string, number>>,
): Promise<Record<string, number>> {
  const deadlineMs = performance.now() + SETTLE_MS
  let counts = await count()
  while (Object.values(counts).some((left) => left !== 0) && performance.now() < deadlineMs) {
    counts = await count()
  }
  return counts
}

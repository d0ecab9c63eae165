import { setTimeout as delay } from 'node:timers/promises'
import type { WebSocket } from 'ws'
import { ENDPOINT_ID } from '../piko-pair.ts'
import { BalancedCluster } from './balanced-cluster.ts'
import type { Program } from './deployment.ts'
import { createDialer } from './dialer.ts'
import type { BalancerOptions } from './documented-balancer.ts'
import { Http1Client } from './http1-client.ts'
import { DEADLINE_MS, type Interval, OpenLoop, runClosedLoop } from './load.ts'
import type { Figures } from './trial.ts'

export interface BalancerScenario extends Pick<BalancerOptions, 'balancer' | 'requestsMax'> {
  readonly title: string
  /** One node gets a spike. Of several, one restarts. */
  readonly nodeCount: number
  readonly retriesMax: number
}

const SETUPS = {
  nginx: { balancer: 'nginx', nodeCount: 1, retriesMax: 0 },
  'nginx-retries': { balancer: 'nginx', nodeCount: 1, retriesMax: 2 },
  haproxy: { balancer: 'haproxy', nodeCount: 1, retriesMax: 0 },
  'haproxy-retries': { balancer: 'haproxy', nodeCount: 1, retriesMax: 2 },
  restart: { balancer: 'haproxy', nodeCount: 3, retriesMax: 2 },
} as const

export const BALANCER_SCENARIOS: Record<string, BalancerScenario> = {}
for (const [name, setup] of Object.entries(SETUPS)) {
  BALANCER_SCENARIOS[name] = { ...setup, title: `${name}, with the manual's limit` }
  BALANCER_SCENARIOS[`${name}-unlimited`] = { ...setup, requestsMax: 0, title: `${name}, no limit` }
}

const USERS_PER_NODE = 64
const WEBSOCKET_COUNT = 2_000
const USUAL_LOAD = 0.7
const SECONDS = { warmUp: 8, capacity: 3, spike: 15, restart: 30, settle: 5, recovered: 3 } as const
const ADDRESSES = Array.from({ length: 8 }, (_, i) => `127.1.0.${i}`)

/** Measures a spike or a restart behind a load balancer, in fresh processes. */
export async function runBalancerTrial(
  program: Program,
  scenario: BalancerScenario,
): Promise<Figures> {
  const { nodeCount, retriesMax } = scenario
  const cluster = new BalancedCluster()
  let client: Http1Client | undefined
  try {
    await cluster.start(program, scenario)
    const request = { path: '/100', endpointId: ENDPOINT_ID, keepsAlive: true }
    client = new Http1Client(createDialer(cluster.port, ADDRESSES, false), request)
    const userCount = nodeCount * USERS_PER_NODE
    await runClosedLoop(client, userCount, 1)
    const sockets = nodeCount === 1 ? await openWebSockets(cluster) : []
    await runClosedLoop(client, userCount, nodeCount * SECONDS.warmUp)
    cluster.capNodes()
    const capacity = await runClosedLoop(client, userCount, SECONDS.capacity)

    const loop = new OpenLoop(client, retriesMax)
    const run = async (load: number, seconds: number): Promise<Interval> => {
      const startMs = performance.now()
      await loop.run(load * capacity, seconds)
      return [startMs, performance.now()]
    }
    const restarted = nodeCount > 1 ? cluster.restartNode() : undefined
    const event = await (restarted ? run(USUAL_LOAD, SECONDS.restart) : run(2, SECONDS.spike))
    await run(USUAL_LOAD, SECONDS.settle)
    const recovery = await run(USUAL_LOAD, SECONDS.recovered)
    await Promise.all([restarted, delay(DEADLINE_MS)])
    const figures = { capacity, recovered: loop.getSuccessRatio(recovery) }
    if (restarted) return { ...figures, restart: loop.getSuccessRatio(event) }
    return {
      ...figures,
      '2 ×': loop.getRate('succeededAtMs', event) / capacity,
      sent: loop.getRate('startedAtMs', event) / capacity,
      WebSockets:
        sockets.filter((socket) => socket.readyState === socket.OPEN).length / sockets.length,
    }
  } finally {
    client?.close()
    await cluster.close()
  }
}

async function openWebSockets(cluster: BalancedCluster): Promise<WebSocket[]> {
  const sockets: WebSocket[] = []
  while (sockets.length < WEBSOCKET_COUNT)
    sockets.push(
      ...(await Promise.all(Array.from({ length: 50 }, async () => cluster.openWebSocket()))),
    )
  return sockets
}

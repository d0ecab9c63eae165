import type { Balance } from '../cluster/haproxy.ts'
import type { Dials } from './dial-rate.ts'
import { DialRate } from './dial-rate.ts'
import { EndpointGets } from './endpoint-gets.ts'
import type { FailedGet } from './endpoint-gets.ts'
import { PIKO, type RestartableProcess } from '../cluster/process-cluster.ts'
import { Fleet } from './fleet.ts'
import { OrderService } from './order-service.ts'
import { Ticker } from '../ticker.ts'

/**
 * The start of an event and the time at which everything ran again, on the clock of
 * performance.now().
 */
interface Span {
  readonly beganMs: number
  readonly overMs: number
}

interface SpreadEventKind {
  /** Resolves when everything runs again. */
  run(fleet: Fleet, ticker: Ticker): Promise<void>
  /** Requests that began before this time are expected to fail. */
  breaksUntilMs(span: Span): number
  /** All tunnels are lost: an endpoint has no upstream until its listener has dialled again. */
  readonly cutsAll: boolean
}

const PAUSE_MS = 15_000
/** The time in which other nodes learn of a tunnel. */
const KNOWN_MS = 500
/** Nodes hold requests for an endpoint without upstreams for 2 s (proxy.hold). */
const HELD_MS = 2_000 - KNOWN_MS
/** Other nodes and the checks of the balancer exclude a silent node within 6 s. */
const NODE_NOTICED_MS = 8_000
/** Only the balancer sends this status: it has not noticed yet that nodes are back. */
const NO_NODE = 'status 503'

/** The events after which every listener must have tunnels to two nodes. */
export const SPREAD_EVENTS = {
  /** The balancer between agents and nodes is restarted, which breaks every tunnel. */
  balancer: {
    run: async ({ balancers: { listeners } }, ticker) => {
      await listeners.kill()
      listeners.start()
      while ((await listeners.connectionCount()) === undefined) await ticker.after(20)
    },
    breaksUntilMs: () => Number.NEGATIVE_INFINITY,
    cutsAll: true,
  },
  'agent-pause': {
    run: async ({ agents: [agent] }, ticker) => pause(agent, ticker),
    breaksUntilMs: ({ overMs }) => overMs,
    cutsAll: true,
  },
  'node-pause': {
    run: async ({ nodes }, ticker) => pause(nodes[1], ticker),
    breaksUntilMs: ({ beganMs }) => beganMs + NODE_NOTICED_MS,
    cutsAll: false,
  },
  /** Two nodes are restarted in order. */
  'two-nodes': {
    run: async ({ nodes }) => {
      await Promise.all(nodes.slice(1).map(async (node) => node.restart('SIGTERM')))
    },
    breaksUntilMs: () => Number.NEGATIVE_INFINITY,
    cutsAll: false,
  },
  /** All nodes are killed and started again. */
  'all-nodes': {
    run: async ({ nodes }) => {
      await Promise.all(nodes.map(async (node) => node.restart('SIGKILL')))
    },
    breaksUntilMs: ({ overMs }) => overMs,
    cutsAll: true,
  },
} as const satisfies Record<string, SpreadEventKind>

export type SpreadEvent = keyof typeof SPREAD_EVENTS

export interface SpreadOptions {
  readonly balance: Balance
  readonly listeners: number
  readonly events: readonly SpreadEvent[]
  /** How often each event happens. */
  readonly times: number
  /** No further round of events begins after this. */
  readonly minutes: number
  /** GETs per second. */
  readonly rate: number
  readonly say: (line: string) => void
}

/** The result of one event. */
export interface SpreadOutcome {
  readonly event: SpreadEvent
  /** The time from its end until every listener permanently had tunnels to two nodes. */
  readonly spreadAfterMs: number
  /** When the last endpoint had an upstream again. */
  readonly servedAfterMs: number
  /** Listeners on one node 10 s after its end: counted at the nodes, and by the agent's metric. */
  readonly onOneNode: number
  readonly metric: number
  readonly dials: Dials
  readonly gets: number
  /** Unexpected failures of GETs, and the number of expected ones. */
  readonly failed: readonly string[]
  readonly broken: number
}

/** The time after an event in which every listener must have tunnels to two nodes. */
const PROMISED_MS = 10_000
/** The maximum further wait, to distinguish a delay from a permanent failure. */
const LATE_MAX_MS = 60_000
const LOOK_MS = 250

/**
 * Restarts and suspends parts of a cluster repeatedly, and checks that the two tunnels of each
 * listener lead to different nodes afterwards.
 */
export async function runSpread(options: SpreadOptions): Promise<SpreadOutcome[]> {
  const ticker = new Ticker()
  const service = await OrderService.start(ticker)
  const endpoints = Array.from({ length: options.listeners }, (_, i) => `e${i}`)
  const fleet = await Fleet.start({
    agents: [{ protocol: 'http', endpoints, servicePort: service.port, program: PIKO }],
    balance: options.balance,
    shutdownDelayMs: 2_000,
    gracePeriodMs: 20_000,
  })
  const gets = new EndpointGets(fleet.balancers.clients.port, endpoints)
  const rate = new DialRate(fleet.balancers.listeners, ticker)
  const trial = new SpreadTrial(options, endpoints, { fleet, ticker, gets, rate })
  if (!(await trial.settled())) throw new Error('the agent never had tunnels to two nodes')
  const running = [gets.run(options.rate, ticker), rate.run()]
  const outcomes = await trial.run()
  gets.stop()
  rate.stop()
  await Promise.all(running)
  await fleet.stop()
  service.close()
  ticker.stop()
  return outcomes
}

interface TrialParts {
  readonly fleet: Fleet
  readonly ticker: Ticker
  readonly gets: EndpointGets
  readonly rate: DialRate
}

class SpreadTrial {
  private readonly options: SpreadOptions
  private readonly endpoints: readonly string[]
  private readonly parts: TrialParts
  private readonly deadlineMs: number
  /** Endpoints that had no upstream at the last look, and when others had one again. */
  private readonly unserved = new Set<string>()
  private readonly servedAtMs = new Map<string, number>()

  constructor(options: SpreadOptions, endpoints: readonly string[], parts: TrialParts) {
    this.options = options
    this.endpoints = endpoints
    this.parts = parts
    this.deadlineMs = performance.now() + options.minutes * 60_000
  }

  /** Runs each event in turn, `times` times, so that an early end has the same number of each. */
  async run(): Promise<SpreadOutcome[]> {
    const outcomes: SpreadOutcome[] = []
    for (let i = 0; i < this.options.times && performance.now() < this.deadlineMs; i++) {
      for (const event of this.options.events) outcomes.push(await this.runEvent(event, i + 1))
    }
    return outcomes
  }

  /** Waits until every listener has tunnels to two nodes. False after more than a minute. */
  async settled(): Promise<boolean> {
    const startedMs = performance.now()
    while ((await this.listenersOnOneNode()) > 0) {
      if (performance.now() - startedMs > LATE_MAX_MS) return false
      await this.parts.ticker.after(LOOK_MS)
    }
    return true
  }

  private async runEvent(event: SpreadEvent, round: number): Promise<SpreadOutcome> {
    const { fleet, ticker, gets, rate } = this.parts
    const sentBefore = gets.sentCount
    rate.begin()
    this.servedAtMs.clear()
    const beganMs = performance.now()
    await SPREAD_EVENTS[event].run(fleet, ticker)
    const overMs = performance.now()
    let spreadMs = overMs
    while (performance.now() - overMs < PROMISED_MS) {
      const isSpread = (await this.listenersOnOneNode()) === 0
      await ticker.after(LOOK_MS)
      if (!isSpread) spreadMs = performance.now()
    }
    const [onOneNode, metric] = await Promise.all([this.listenersOnOneNode(), this.metric()])
    const { dials } = rate
    if (onOneNode > 0) {
      this.options.say(
        `${event}: not on two nodes in time, tunnels by node ${await this.tunnelsByNode()}`,
      )
      spreadMs = (await this.settled()) ? performance.now() : Number.POSITIVE_INFINITY
    }
    await gets.settled()
    const failures = gets.takeFailures()
    const failed = failures.filter((failure) => {
      return !this.hadToFail(failure, event, { beganMs, overMs })
    })
    const outcome = {
      event,
      spreadAfterMs: Math.round(spreadMs - overMs),
      servedAfterMs: Math.round(Math.max(overMs, ...this.servedAtMs.values()) - overMs),
      onOneNode,
      metric,
      dials,
      gets: gets.sentCount - sentBefore,
      failed: failed.map(({ startedMs, endedMs, cause }) => {
        const beginning = Math.round(startedMs - beganMs)
        return `${cause} (began at ${beginning} ms, took ${Math.round(endedMs - startedMs)} ms)`
      }),
      broken: failures.length - failed.length,
    }
    this.options.say(`${round} ${describe(outcome, overMs - beganMs)}`)
    return outcome
  }

  /** The number of listeners with tunnels to fewer than two nodes, counted at the nodes. */
  private async listenersOnOneNode(): Promise<number> {
    const counts = await this.tunnelCounts()
    return this.endpoints.filter((endpoint) => {
      const nodeCount = counts.filter((count) => (count[endpoint] ?? 0) > 0).length
      if (nodeCount === 0) this.unserved.add(endpoint)
      else if (this.unserved.delete(endpoint)) this.servedAtMs.set(endpoint, performance.now())
      return nodeCount < 2
    }).length
  }

  /** A machine may be too busy to dial before the nodes give up the requests that they hold. */
  private hadToFail(failure: FailedGet, event: SpreadEvent, span: Span): boolean {
    const { endpoint, startedMs, cause } = failure
    const { breaksUntilMs, cutsAll } = SPREAD_EVENTS[event]
    if (startedMs < breaksUntilMs(span)) return true
    if (!cutsAll) return false
    const servedAtMs = this.servedAtMs.get(endpoint) ?? span.beganMs
    const isHeldInVain = servedAtMs - span.beganMs > HELD_MS && startedMs < servedAtMs + KNOWN_MS
    return isHeldInVain || cause === NO_NODE
  }

  private async tunnelsByNode(): Promise<string> {
    const counts = await this.tunnelCounts()
    const sums = counts.map((count) => Object.values(count).reduce((sum, n) => sum + n, 0))
    return sums.join(' ')
  }

  /** The number of tunnels of each endpoint, by node. A node that does not respond has none. */
  private async tunnelCounts(): Promise<Record<string, number>[]> {
    const pages = this.parts.fleet.admins.map(async (port) => {
      const page = await fetch(`http://127.0.0.1:${port}/status/upstream/endpoints`)
      return (await page.json()) as Record<string, number>
    })
    const outcomes = await Promise.allSettled(pages)
    return outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : {}))
  }

  /** The number of listeners on one node according to the agent. */
  private async metric(): Promise<number> {
    const page = await fetch(`http://127.0.0.1:${this.parts.fleet.agentMetrics[0]}/metrics`)
    const line = /^piko_agent_listeners_on_one_node (\d+)$/m.exec(await page.text())
    return Number(line?.[1])
  }
}

async function pause(member: RestartableProcess | undefined, ticker: Ticker): Promise<void> {
  member?.signal('SIGSTOP')
  await ticker.after(PAUSE_MS)
  member?.signal('SIGCONT')
}

function describe(outcome: SpreadOutcome, tookMs: number): string {
  const { event, servedAfterMs, spreadAfterMs, onOneNode, metric } = outcome
  const { dials, gets, failed, broken } = outcome
  const { count, mostPerSecond, meanPerSecond } = dials
  const lines = [
    `${event}: took ${Math.round(tookMs)} ms, all served ${servedAfterMs} ms later`,
    `on two nodes ${spreadAfterMs} ms later`,
    `on one node ${onOneNode}, metric ${metric}`,
    `${count} dials, at most ${mostPerSecond} in a second, mean ${meanPerSecond.toFixed(1)}`,
    `${failed.length} of ${gets} GETs failed, ${broken} broken by the event`,
  ]
  return [lines.join('; '), ...failed.slice(0, 5).map((text) => `  ${text}`)].join('\n')
}

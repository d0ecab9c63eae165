import { areSpread, countsAgree } from './agreement.ts'
import { PIKO, type RestartableProcess } from '../cluster/process-cluster.ts'
import { Fleet } from './fleet.ts'
import type { AgentOfFleet } from './fleet.ts'
import { Ledger } from './ledger.ts'
import type { LoadKind, PhaseReport } from './ledger.ts'
import { Loads, TCP_ENDPOINT } from './loads.ts'
import { OrderService } from './order-service.ts'
import { Ticker } from '../ticker.ts'

/** Options of all campaigns with a fleet under load. */
export interface LoadedFleetOptions {
  /** Short requests per second. */
  readonly rate: number
  readonly shutdownDelayMs: number
  readonly gracePeriodMs: number
  /** How long upgraded connections last. Default: until a node or an agent ends them. */
  readonly connectionMs?: number
  /** Of each node. Default: 1. */
  readonly workers?: number
  /** Returns more flags for a node. */
  readonly nodeFlags?: (nodeName: string) => readonly string[]
  /** Called under load with the nodes' admin ports, after each restart has settled. */
  readonly onRestarted?: (admins: readonly number[]) => Promise<void>
  /** Reports progress. */
  readonly say: (line: string) => void
}

export interface CampaignOptions extends LoadedFleetOptions {
  /** How often each node is restarted. */
  readonly rounds: number
  /** Whether programs are killed as well, after the orderly restarts. */
  readonly kills: boolean
}

export interface UpgradeOptions extends LoadedFleetOptions {
  /**
   * The program of the previous release, from which the nodes are upgraded and to which they
   * return.
   */
  readonly previous: string
}

export interface CampaignReport {
  readonly done: Readonly<Partial<Record<LoadKind, number>>>
  /** Phases with orderly stops, in which no request may fail. */
  readonly orderly: readonly PhaseReport[]
  /** Phases with killed programs, in which requests in flight may fail. */
  readonly killed: readonly PhaseReport[]
  readonly orders: number
  /** The restarts after which the nodes never knew all counts, or a listener lacked a node. */
  readonly unsettled: readonly string[]
  /** Ids of orders that reached the service more than once. */
  readonly duplicates: readonly string[]
}

/** One endpoint has two agents, the other one. */
const PAIR = 'pair'
const SOLO = 'solo'

/** The time in which load balancers repeat all checks, three times. */
const SETTLE_MS = 300

/**
 * Restarts everything under load: each node in turn, `rounds` times, then each agent of a pair. No
 * request may fail, and no order may arrive twice.
 */
export async function runCampaign(options: CampaignOptions): Promise<CampaignReport> {
  return underLoad(options, { agents: (service) => agentsOf(service) }, async (steps) => {
    for (let round = 0; round < options.rounds; round++) await steps.restartNodes()
    await steps.restartPair()
    steps.endGracefulPhase()
    if (options.kills) await steps.kills()
  })
}

/**
 * Upgrades each node in turn to this build, and then back to the previous one, under the same load.
 * Agents of both builds run all the time.
 */
export async function runUpgrade(options: UpgradeOptions): Promise<CampaignReport> {
  const { previous } = options
  const agents = (service: OrderService): AgentOfFleet[] => agentsOf(service, [PIKO, previous])
  return underLoad(options, { agents, program: previous }, async (steps) => {
    await steps.restartNodes(PIKO)
    await steps.restartNodes(previous)
  })
}

async function underLoad(
  options: LoadedFleetOptions,
  fleetOf: { agents(service: OrderService): AgentOfFleet[]; readonly program?: string },
  act: (steps: Steps) => Promise<void>,
): Promise<CampaignReport> {
  const ticker = new Ticker()
  const service = await OrderService.start(ticker)
  const fleet = await Fleet.start({ ...options, ...fleetOf, agents: fleetOf.agents(service) })
  const ledger = new Ledger()
  const loads = new Loads({
    port: fleet.balancers.clients.port,
    endpoints: [PAIR, SOLO],
    rate: options.rate,
    connectionMs: options.connectionMs,
    ledger,
    ticker,
    mayEnd: () => fleet.isGraceOver(),
  })
  // Waits until the health checks have found the nodes.
  await ticker.after(SETTLE_MS)
  const done = loads.run()
  await ticker.after(SETTLE_MS)
  const steps = new Steps(options, { fleet, ledger, ticker })
  await act(steps)
  loads.stop()
  await done
  const { duplicates, orderCount } = service
  const { unsettled, orderlyPhases } = steps
  await fleet.stop()
  service.close()
  ticker.stop()
  const phases = ledger.report()
  return {
    done: ledger.doneByKind(),
    orderly: phases.slice(0, orderlyPhases),
    killed: phases.slice(orderlyPhases),
    orders: orderCount,
    unsettled,
    duplicates,
  }
}

/** Only ends the wait for an agreement that never comes: a busy machine is just slow. */
const AGREE_MAX_MS = 45_000

/** Each agent has two, to different nodes. */
const TUNNELS = 8

/** With two programs, each agent of the pair runs another one. */
function agentsOf(
  { port, tcpPort }: OrderService,
  [one, other] = [PIKO, PIKO] as const,
): AgentOfFleet[] {
  const http = { protocol: 'http', servicePort: port } as const
  return [
    { ...http, endpoints: [PAIR], program: one },
    { ...http, endpoints: [PAIR], program: other },
    { ...http, endpoints: [SOLO], program: one },
    { protocol: 'tcp', servicePort: tcpPort, endpoints: [TCP_ENDPOINT], program: other },
  ]
}

/** The steps of a campaign. */
class Steps {
  private readonly options: LoadedFleetOptions
  private readonly fleet: Fleet
  private readonly ledger: Ledger
  private readonly ticker: Ticker
  readonly unsettled: string[] = []
  /** The number of phases with orderly stops. By default, all. */
  orderlyPhases = Number.POSITIVE_INFINITY

  constructor(
    options: LoadedFleetOptions,
    parts: { readonly fleet: Fleet; readonly ledger: Ledger; readonly ticker: Ticker },
  ) {
    this.options = options
    this.fleet = parts.fleet
    this.ledger = parts.ledger
    this.ticker = parts.ticker
  }

  /** Restarts each node in turn, with another `program` if given. */
  async restartNodes(program?: string): Promise<void> {
    for (const node of this.fleet.nodes) await this.restart(node, 'SIGTERM', program)
  }

  /** Restarts each agent of the pair. */
  async restartPair(): Promise<void> {
    for (const agent of this.fleet.agents.slice(0, 2)) await this.restart(agent, 'SIGTERM')
  }

  endGracefulPhase(): void {
    this.orderlyPhases = this.ledger.report().length
  }

  async kills(): Promise<void> {
    const [, node] = this.fleet.nodes
    const [agent] = this.fleet.agents
    if (node !== undefined) await this.restart(node, 'SIGKILL')
    if (agent !== undefined) await this.restart(agent, 'SIGKILL')
    // Requests that end in this phase began before.
    this.ledger.begin('afterwards')
    await this.ticker.after(SETTLE_MS)
  }

  /** Waits until every node knows all counts. Returns the time. */
  private async agreement(): Promise<number> {
    const startedMs = performance.now()
    while (!(await this.isSettled())) {
      if (performance.now() - startedMs > AGREE_MAX_MS) return Number.POSITIVE_INFINITY
      await this.ticker.after(20)
    }
    return Math.round(performance.now() - startedMs)
  }

  private async isSettled(): Promise<boolean> {
    const { admins, agentMetrics } = this.fleet
    // Sums would hide a listener with both tunnels on one node.
    return (await countsAgree(admins, TUNNELS)) && (await areSpread(agentMetrics))
  }

  private async restart(
    member: RestartableProcess,
    signal: 'SIGTERM' | 'SIGKILL',
    program?: string,
  ): Promise<void> {
    const startedMs = performance.now()
    this.ledger.begin(`${signal} to ${member.name}`)
    await member.restart(signal, program)
    const tookMs = Math.round(performance.now() - startedMs)
    const agreedMs = await this.agreement()
    if (!Number.isFinite(agreedMs)) this.unsettled.push(`${signal} to ${member.name}`)
    const story = `back after ${tookMs} ms, counts right on all nodes ${agreedMs} ms later`
    this.options.say(`${signal} to ${member.name}: ${story}`)
    await this.options.onRestarted?.(this.fleet.admins)
    await this.ticker.after(SETTLE_MS)
  }
}

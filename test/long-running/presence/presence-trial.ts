import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { Agent as HttpAgent, get, request, type IncomingMessage } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { PikoProcess } from '../../../src/cli/test-cluster/piko-process.ts'
import { TcpBalancer } from '../../../src/cli/test-cluster/tcp-balancer.ts'
import { listen, serve, type Listener } from '../../../src/sdk/index.ts'
import { PIKO } from '../soak/fleet.ts'
import { Ticker } from '../soak/ticker.ts'

const NODE_IDS = ['n1', 'n2', 'n3'] as const
const TUNNELS = 2
/** Listeners that connect at the same time. */
const DIALS = 50
/** Endpoints that come and go while their presence is timed. */
const PROBES = 20
const SEARCHES = 500
/** Nodes may learn of an endpoint so much later than others. */
const GOSSIP_MS = 1_000
const PATIENCE_MS = 60_000
/** Between two looks at a node: without a pause they would keep it busy. */
const LOOK_MS = 50

export interface PresenceOptions {
  readonly agents: number
  readonly listenersPerAgent: number
  /** Endpoints in all, for the search. */
  readonly endpoints: number
  /** Requests per second to services. */
  readonly rate: number
  readonly say: (line: string) => void
}

/** What was measured, in milliseconds unless the name says otherwise. */
export interface PresenceFigures {
  /** From the first tunnel of a listener until every node shows it; the slowest of all. */
  readonly shownAfterMs: number
  /** From the end of a listener until every node shows its endpoint as gone. */
  readonly goneAfterMs: number
  readonly searchP50Ms: number
  readonly searchP95Ms: number
  readonly failedRequests: number
  /** From the kill of a node until the others show all endpoints that only it had as gone. */
  readonly killedAfterMs: number
  /** Endpoints that a restarted node does not know, or takes for new. */
  readonly forgotten: number
}

interface EndpointOfApi {
  readonly id: string
  readonly state: string
  readonly first_seen: string
}

interface Listing {
  readonly endpoints: readonly EndpointOfApi[]
  readonly total: number
  readonly next?: string
}

interface Node {
  readonly id: string
  readonly ports: Readonly<Record<'proxy' | 'upstream' | 'admin' | 'gossip', number>>
  process: PikoProcess
}

/** Measures on a real cluster how soon and how fast the API tells which endpoints are connected. */
export async function runPresence(options: PresenceOptions): Promise<PresenceFigures> {
  const trial = new PresenceTrial(options)
  try {
    return await trial.run()
  } finally {
    await trial.stop()
  }
}

class PresenceTrial {
  private readonly options: PresenceOptions
  private readonly nodes: Node[] = []
  private readonly listeners: Listener[] = []
  private readonly agents: PikoProcess[] = []
  private readonly folder = mkdtempSync(join(tmpdir(), 'piko-presence-'))
  private readonly ticker = new Ticker()
  private readonly balancer = new TcpBalancer(() =>
    this.nodes.map(({ ports }) => ({ host: '127.0.0.1', port: ports.upstream })),
  )

  constructor(options: PresenceOptions) {
    this.options = options
  }

  async run(): Promise<PresenceFigures> {
    const { agents, listenersPerAgent, endpoints, say } = this.options
    await this.startNodes()
    const { port } = await this.balancer.listen({ host: '127.0.0.1', port: 0 }, 'upstream')
    const url = `http://127.0.0.1:${port}`
    const served = agents * listenersPerAgent
    await inParallel(served, async (i) => {
      const name = `agent-${i % agents}`
      const respond = () => new Response('ok')
      this.listeners.push(await serve(`served-${i}`, respond, { url, name, tunnels: TUNNELS }))
    })
    await this.untilTotal('tunnels?limit=1', served * TUNNELS)
    say(`${served * TUNNELS} tunnels of ${agents} agents; every node shows all of them`)
    const presence = await this.timePresence(url)
    const { shownAfterMs, goneAfterMs } = presence
    say(`shown after ${Math.round(shownAfterMs)} ms, gone after ${Math.round(goneAfterMs)} ms`)
    this.startSingles(endpoints - served)
    await this.untilTotal('endpoints?state=online&limit=1', endpoints)
    say(`${endpoints} endpoints`)
    const search = await this.timeSearches(served)
    say(`half of the searches took ${Math.round(search.searchP50Ms)} ms at most`)
    const killedAfterMs = await this.timeKill()
    say(`a killed node was noticed after ${Math.round(killedAfterMs)} ms`)
    return { ...presence, ...search, killedAfterMs, forgotten: await this.restart() }
  }

  async stop(): Promise<void> {
    const closing = this.listeners.map(async (listener) => listener.close())
    const processes = [...this.agents, ...this.nodes.map(({ process: node }) => node)]
    await Promise.all(processes.map(async (program) => program.stop()))
    await Promise.allSettled(closing)
    await this.balancer.close()
    this.ticker.stop()
    rmSync(this.folder, { recursive: true })
  }

  private async startNodes(): Promise<void> {
    for (const id of NODE_IDS) {
      const ports = await freePorts('proxy', 'upstream', 'admin', 'gossip')
      this.nodes.push({ id, ports, process: this.spawn(id, ports) })
    }
    await Promise.all(this.nodes.map(async (node) => node.process.waitForMessage('node started')))
  }

  private spawn(id: string, ports: Node['ports']): PikoProcess {
    const [first] = this.nodes
    const addresses = Object.entries(ports).map(([name, port]) => {
      const section = name === 'gossip' ? 'cluster.gossip' : name
      return `--${section}.bind-addr=127.0.0.1:${port}`
    })
    return new PikoProcess(id, [
      process.execPath,
      PIKO,
      'server',
      `--cluster.node-id=${id}`,
      '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
      '--log.format=json',
      '--proxy.access-log.disable',
      ...addresses,
      ...(first === undefined ? [] : [`--cluster.join=127.0.0.1:${first.ports.gossip}`]),
    ])
  }

  /**
   * Starts an agent for each node, whose endpoints have one tunnel, to this node. In processes of
   * their own: when a node is killed, thousands of listeners dial again, and this process measures.
   */
  private startSingles(count: number): void {
    for (const [n, { id, ports }] of this.nodes.entries()) {
      const size = Math.ceil((count - n) / this.nodes.length)
      // No request is sent to them.
      const listeners = Array.from({ length: size }, (_, i) => ({
        endpoint_id: `single-${id}-${i}`,
        addr: '127.0.0.1:1',
      }))
      const file = join(this.folder, `${id}.json`)
      writeFileSync(file, JSON.stringify({ listeners }))
      this.agents.push(
        new PikoProcess(`agent of ${id}`, [
          process.execPath,
          PIKO,
          'agent',
          'start',
          `--config.path=${file}`,
          `--connect.url=http://127.0.0.1:${ports.upstream}`,
          '--connect.tunnels=1',
          '--log.level=warn',
        ]),
      )
    }
  }

  private async timePresence(
    url: string,
  ): Promise<Pick<PresenceFigures, 'shownAfterMs' | 'goneAfterMs'>> {
    let [shownAfterMs, goneAfterMs] = [0, 0]
    for (let i = 0; i < PROBES; i++) {
      const id = `probe-${String(i).padStart(3, '0')}`
      const listener = await listen(id, { url, tunnels: 1 })
      const shown = [`tunnels?endpoint=${id}`, `endpoints?q=${id}`]
      const times = await Promise.all(shown.map(async (path) => this.untilTotal(path, 1)))
      shownAfterMs = Math.max(shownAfterMs, ...times)
      const closed = listener.close()
      goneAfterMs = Math.max(goneAfterMs, await this.untilTotal(`endpoints?state=gone&q=${id}`, 1))
      await closed
    }
    return { shownAfterMs, goneAfterMs }
  }

  private async timeSearches(
    served: number,
  ): Promise<Pick<PresenceFigures, 'searchP50Ms' | 'searchP95Ms' | 'failedRequests'>> {
    const load = new RequestLoad(this.options.rate, (i) => ({
      port: (this.nodes[i % this.nodes.length] as Node).ports.proxy,
      endpointId: `served-${i % served}`,
    }))
    const times: number[] = []
    for (let i = 0; i < SEARCHES; i++) {
      const startedMs = performance.now()
      await this.ask(this.nodes[i % this.nodes.length] as Node, `endpoints?q=${i}&sort=recent`)
      times.push(performance.now() - startedMs)
    }
    times.sort((a, b) => a - b)
    const at = (share: number) => times[Math.floor(times.length * share)] as number
    return { searchP50Ms: at(0.5), searchP95Ms: at(0.95), failedRequests: await load.stop() }
  }

  /** Kills the last node. Its endpoints with a single tunnel cannot move. */
  private async timeKill(): Promise<number> {
    const victim = this.nodes.at(-1) as Node
    const [{ total: gone }, { total: own }] = await Promise.all([
      this.ask(this.nodes[0] as Node, 'endpoints?state=gone&limit=1'),
      this.ask(this.nodes[0] as Node, `endpoints?q=single&node=${victim.id}&limit=1`),
    ])
    process.kill(victim.process.pid as number, 'SIGKILL')
    const others = this.nodes.slice(0, -1)
    return this.untilTotal('endpoints?state=gone&limit=1', gone + own, others)
  }

  /** Starts the killed node again, and counts what the first node knows and it does not. */
  private async restart(): Promise<number> {
    const [first, node] = [this.nodes[0] as Node, this.nodes.at(-1) as Node]
    node.process = this.spawn(node.id, node.ports)
    await node.process.waitForMessage('node started')
    await this.untilTotal('endpoints?state=online&limit=1', this.options.endpoints)
    const [known, again] = await Promise.all([this.history(first), this.history(node)])
    const isForgotten = (id: string, firstSeen: string): boolean => {
      const laterMs = Date.parse(again.get(id) ?? '') - Date.parse(firstSeen)
      return Number.isNaN(laterMs) || laterMs > GOSSIP_MS
    }
    return [...known].filter((seen) => isForgotten(...seen)).length
  }

  /** When each endpoint, gone or not, was first seen. */
  private async history(node: Node): Promise<Map<string, string>> {
    const seen = new Map<string, string>()
    let cursor = ''
    do {
      const page = await this.ask(node, `endpoints?state=all&limit=1000${cursor}`)
      for (const { id, first_seen: firstSeen } of page.endpoints) seen.set(id, firstSeen)
      cursor = page.next === undefined ? '' : `&cursor=${encodeURIComponent(page.next)}`
    } while (cursor !== '')
    return seen
  }

  /** How long it takes until each of the nodes responds with this total. */
  private async untilTotal(path: string, total: number, nodes = this.nodes): Promise<number> {
    const startedMs = performance.now()
    const times = nodes.map(async (node) => {
      for (;;) {
        const found = await this.ask(node, path)
        const elapsedMs = performance.now() - startedMs
        if (found.total === total) return elapsedMs
        if (elapsedMs > PATIENCE_MS) {
          throw new Error(`${node.id}: ${path} has ${found.total} items, not ${total}`)
        }
        await this.ticker.after(LOOK_MS)
      }
    })
    return Math.max(...(await Promise.all(times)))
  }

  private async ask({ ports }: Node, path: string): Promise<Listing> {
    // A new connection each time: the node closes those that are idle, perhaps just now.
    const call = get({
      host: '127.0.0.1',
      port: ports.admin,
      path: `/api/v1/${path}`,
      agent: false,
    })
    const [response] = (await once(call, 'response')) as [IncomingMessage]
    const body = await text(response)
    if (response.statusCode !== 200) throw new Error(`${path}: ${body}`)
    return JSON.parse(body) as Listing
  }
}

/** Requests at a steady rate, whatever the responses do. */
class RequestLoad {
  private readonly agent = new HttpAgent({ keepAlive: true })
  private readonly timer: NodeJS.Timeout
  private readonly inFlight: Promise<void>[] = []
  private failed = 0

  constructor(
    perSecond: number,
    targetOf: (index: number) => { readonly port: number; readonly endpointId: string },
  ) {
    const startedMs = performance.now()
    let sent = 0
    this.timer = setInterval(() => {
      const due = ((performance.now() - startedMs) / 1_000) * perSecond
      while (sent < due) {
        this.inFlight.push(this.send(targetOf(sent)))
        sent += 1
      }
    }, 5)
  }

  /** Resolves with the number of requests that failed, once all have ended. */
  async stop(): Promise<number> {
    clearInterval(this.timer)
    await Promise.all(this.inFlight)
    this.agent.destroy()
    return this.failed
  }

  private async send(target: { readonly port: number; readonly endpointId: string }) {
    const headers = { 'x-piko-endpoint': target.endpointId }
    await new Promise<void>((resolve) => {
      const fail = (): void => {
        this.failed += 1
        resolve()
      }
      request({ host: '127.0.0.1', port: target.port, agent: this.agent, headers }, (response) => {
        if (response.statusCode !== 200) this.failed += 1
        response.resume().on('close', resolve)
      })
        .on('error', fail)
        .end()
    })
  }
}

/** Calls `act` for each index from 0 on, some at a time. */
async function inParallel(count: number, act: (index: number) => Promise<void>): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < count) await act(next++)
  }
  await Promise.all(Array.from({ length: DIALS }, worker))
}

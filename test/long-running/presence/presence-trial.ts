import { once } from 'node:events'
import { Agent as HttpAgent, get, request, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { TcpBalancer } from '#cli/test-cluster/tcp-balancer.ts'
import { listen, serve, type Listener } from '#sdk/index.ts'
import { ProcessCluster, SECRET, type ServerNode } from '../cluster/process-cluster.ts'
import { Ticker } from '../ticker.ts'

const NODES = 3
const TUNNELS = 2
/** Listeners that connect at the same time. */
const DIALS = 50
/** Endpoints that come and go while their presence is timed. */
const PROBES = 20
const SEARCHES = 500
/** Nodes may learn of an endpoint so much later than others. */
const GOSSIP_MS = 1_000
const TIMEOUT_MS = 60_000
/** The polling interval. Polling without a pause would keep a node busy. */
const POLL_MS = 50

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
  private readonly cluster = new ProcessCluster({
    nodeFlags: () => [`--cluster.secret=${SECRET}`, '--proxy.access-log.disable'],
  })
  private readonly nodes = this.cluster.nodes
  private readonly listeners: Listener[] = []
  private readonly ticker = new Ticker()
  private readonly balancer = new TcpBalancer(() =>
    this.nodes.map(({ ports }) => ({ host: '127.0.0.1', port: ports.upstream })),
  )

  constructor(options: PresenceOptions) {
    this.options = options
  }

  async run(): Promise<PresenceFigures> {
    const { agents, listenersPerAgent, endpoints, say } = this.options
    while (this.nodes.length < NODES) await this.cluster.addNode()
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
    await this.cluster.stop()
    await Promise.allSettled(closing)
    await this.balancer.close()
    this.ticker.stop()
  }

  /**
   * Starts an agent for each node, whose endpoints have one tunnel, to this node. In processes of
   * their own: when a node is killed, thousands of listeners dial again, and this process measures.
   */
  private startSingles(count: number): void {
    for (const [n, node] of this.nodes.entries()) {
      const size = Math.ceil((count - n) / this.nodes.length)
      // No request is sent to them.
      const listeners = Array.from({ length: size }, (_, i) => ({
        endpoint_id: `single-${node.name}-${i}`,
        addr: '127.0.0.1:1',
      }))
      const connect = { url: node.url('upstream'), tunnels: 1 }
      this.cluster.spawnAgent(`agent-${node.name}`, { listeners, connect, log: { level: 'warn' } })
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
      port: this.nodes[i % this.nodes.length].ports.proxy,
      endpointId: `served-${i % served}`,
    }))
    const times: number[] = []
    for (let i = 0; i < SEARCHES; i++) {
      const startedMs = performance.now()
      await this.query(this.nodes[i % this.nodes.length], `endpoints?q=${i}&sort=recent`)
      times.push(performance.now() - startedMs)
    }
    times.sort((a, b) => a - b)
    const at = (share: number) => times[Math.floor(times.length * share)] as number
    return { searchP50Ms: at(0.5), searchP95Ms: at(0.95), failedRequests: await load.stop() }
  }

  /** Kills the last node. Its endpoints with a single tunnel cannot move. */
  private async timeKill(): Promise<number> {
    const victim = this.nodes.at(-1)
    const [{ total: gone }, { total: own }] = await Promise.all([
      this.query(this.nodes[0], 'endpoints?state=gone&limit=1'),
      this.query(this.nodes[0], `endpoints?q=single&node=${victim.name}&limit=1`),
    ])
    void victim.stop('SIGKILL')
    const others = this.nodes.slice(0, -1)
    return this.untilTotal('endpoints?state=gone&limit=1', gone + own, others)
  }

  /** Starts the killed node again, and counts what the first node knows and it does not. */
  private async restart(): Promise<number> {
    const [first, node] = [this.nodes[0], this.nodes.at(-1)]
    await node.restart('SIGKILL')
    await this.untilTotal('endpoints?state=online&limit=1', this.options.endpoints)
    const [known, again] = await Promise.all([this.history(first), this.history(node)])
    const isForgotten = (id: string, firstSeen: string): boolean => {
      const laterMs = Date.parse(again.get(id) ?? '') - Date.parse(firstSeen)
      return Number.isNaN(laterMs) || laterMs > GOSSIP_MS
    }
    return [...known].filter((seen) => isForgotten(...seen)).length
  }

  /** When each endpoint, gone or not, was first seen. */
  private async history(node: ServerNode): Promise<Map<string, string>> {
    const seen = new Map<string, string>()
    let cursor = ''
    do {
      const page = await this.query(node, `endpoints?state=all&limit=1000${cursor}`)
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
        const found = await this.query(node, path)
        const elapsedMs = performance.now() - startedMs
        if (found.total === total) return elapsedMs
        if (elapsedMs > TIMEOUT_MS) {
          throw new Error(`${node.name}: ${path} has ${found.total} items, not ${total}`)
        }
        await this.ticker.after(POLL_MS)
      }
    })
    return Math.max(...(await Promise.all(times)))
  }

  private async query({ ports }: ServerNode, path: string): Promise<Listing> {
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

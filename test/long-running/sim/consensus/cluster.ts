import { NodeCallError } from '#server/cluster/rpc/node-calls.ts'
import { describeError } from '#std/errors.ts'
import { RecordWorld } from '../records/record-world.ts'
import { type Host, VoterDisk } from './host.ts'
import { VoterNode } from './voter-node.ts'

const DELAYS_MS = [50, 50, 100, 100, 300, 300, 1_000, 6_000]
const UNREACHABLE = new NodeCallError('unknown-node', 'unreachable')
const LOST = new NodeCallError('lost', 'connection reset')
const TIMEOUT = new NodeCallError('timeout', 'no response in time')

/** Hosts, their processes and the RPCs between them, in virtual time. */
export class Cluster {
  readonly sim: RecordWorld
  readonly hosts: Host[] = []
  /** The disks of the nodes that bootstrap the cluster. */
  readonly initialDisks: readonly VoterDisk[]
  readonly log: ((line: string) => void) | undefined
  /** The probabilities that a message is delayed, and that it is lost. */
  delayRate = 0
  lossRate = 0
  /** Whether pushes and anti-entropy work. They would hide most commits that consensus loses. */
  readonly hasReplication: boolean
  /** Hooks that inject faults in the middle of a round. */
  onRequest: (caller: VoterNode, body) => void = () => {}
  onResponse: (callee: VoterNode, caller: VoterNode, name: string) => void = () => {}
  private idCount = 0

  constructor(seed: number, print?: (line: string) => void) {
    const sim = new RecordWorld(seed)
    this.sim = sim
    this.hasReplication = sim.random() < 0.25
    this.log = print && ((line) => print(`${sim.world.nowMs.toFixed(0).padStart(6)} ${line}`))
    const length = sim.pick([1, 1, 2, 2, 3, 3, 3, 3, 4, 5])
    this.initialDisks = Array.from({ length }, () => this.addHost().disk)
    for (const host of this.hosts) this.start(host)
    for (const node of this.nodes) node.view.refresh()
  }

  get nodes(): VoterNode[] {
    return this.hosts.map(({ node }) => node).filter((node) => node?.isRunning) as VoterNode[]
  }

  /** The random prefix keeps the order of IDs independent of age. */
  createId(): string {
    return `${this.sim.pick(['a', 'b', 'c', 'd'])}${++this.idCount}`
  }

  addHost(): Host {
    const host = {
      id: this.createId(),
      disk: new VoterDisk(),
      skewMs: 0,
      latencyMs: this.sim.pick([2, 5, 5, 40]),
      blocked: new Set<Host>(),
    }
    this.hosts.push(host)
    return host
  }

  start(host: Host): void {
    if (host.node?.isRunning || !this.hosts.includes(host)) return
    this.log?.(`${host.id} starts (was ${host.node?.id})`)
    host.node = new VoterNode(this, host)
    void host.node.start()
  }

  after(delayMs: number, run: () => void): void {
    this.sim.world.queue.schedule(delayMs, run)
  }

  /** Lets virtual time pass. The promises that an event settles run before the next event. */
  async run(durationMs: number): Promise<void> {
    const { queue } = this.sim.world
    const untilMs = queue.nowMs + durationMs
    do {
      // A tick that a microtask schedules runs after all microtasks, and needs no system call.
      await new Promise((resolve) => process.nextTick(resolve))
      let events = 0
      queue.runUntil(untilMs, () => events++ > 0)
    } while (queue.nowMs < untilMs)
  }

  /**
   * Rejects like NodeCalls. A delayed request can arrive after its timeout, after the caller's
   * crash, or at a later process with the same ID.
   */
  async call(from: VoterNode, to: string, name: string, body: unknown, timeoutMs = 2_000) {
    const host = from.view.findReachable(to)
    if (host === undefined) throw UNREACHABLE
    if (name === 'records.push' && !this.hasReplication) throw LOST
    this.onRequest(from, body)
    const request = JSON.stringify(body)
    const response = await new Promise<string>((resolve, reject) => {
      this.after(timeoutMs, () => from.isRunning && reject(TIMEOUT))
      const reset = () => void (from.isRunning && reject(LOST))
      this.send(from.host, host, reset, async () => {
        const callee = host.node
        if (callee?.id !== to || !callee.isListening) {
          reset()
          return
        }
        callee.onExit.add(reset)
        this.log?.(`${from.id} > ${to} ${name} ${request.replace(/"buckets":.*?],/, '')}`)
        const text = await callee.respond(name, JSON.parse(request), from.id).then(
          (result) => JSON.stringify({ result }),
          (error) => JSON.stringify({ error: describeError(error) }),
        )
        callee.onExit.delete(reset)
        if (!callee.isRunning) return
        this.send(host, from.host, reset, () => {
          this.log?.(`${from.id} < ${to} ${name} ${text}`)
          if (from.isRunning) resolve(text)
        })
        this.onResponse(callee, from, name)
      })
    })
    const { result, error } = JSON.parse(response)
    if (error !== undefined) throw new NodeCallError('failed', error)
    return result
  }

  /** A lost message either resets the connection or leaves the caller to time out. */
  private send(from: Host, to: Host, reset: () => void, deliver: () => unknown): void {
    const { sim } = this
    const isLost = from.blocked.has(to) || sim.random() < this.lossRate
    const latencyMs = sim.random() < this.delayRate ? sim.pick(DELAYS_MS) : to.latencyMs
    if (!isLost || sim.random() < 0.99)
      this.after(latencyMs * sim.random(), isLost ? reset : deliver)
  }
}

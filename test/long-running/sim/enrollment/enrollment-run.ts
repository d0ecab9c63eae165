import { joinKeyId } from '#io/auth/keys/join-key-format.ts'
import { JOIN_KEY, type JoinKey } from '#server/features/agents/enrollment/join-key.ts'
import { serializeCanonical } from '#server/state/records/store/record.ts'
import { DAY_MS } from '#std/duration.ts'
import { randomBelow } from '#std/prng.ts'
import { type Machine, RecordWorld } from '../records/record-world.ts'
import { EnrollingNode, VotingDisk } from './enrolling-node.ts'
import { EnrollmentChecks } from './enrollment-checks.ts'

const STEPS = 70
const SKEW_MS_MAX = 600_000
export const YEARS_MS = 730 * DAY_MS
/** Longer than gossip remembers an unreachable node. */
export const FORGOTTEN_MS = 80_000
const HEALING_MS = 120_000
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']

/** A place in the network. Its processes may differ in their ids, addresses and disks. */
export interface Site {
  id: string
  disk: VotingDisk | undefined
  skewMs: number
  machine?: Machine
  node?: EnrollingNode | undefined
}

/**
 * One run: agents enroll and are approved, removed and cleared at all nodes, under partitions of
 * any length and direction, crashes, stops, full and lost disks, new ids and wrong clocks. Then
 * the cluster heals, and must enroll again. EnrollmentChecks says what has to hold.
 */
export async function runEnrollmentSeed(seed: number): Promise<RecordWorld> {
  const run = new EnrollmentRun(seed)
  await run.begin()
  await run.disturb()
  await run.heal()
  return run.sim
}

export class EnrollmentRun {
  readonly sim: RecordWorld
  readonly sites: readonly Site[]
  private readonly checks: EnrollmentChecks
  /** Whether each start has a new id and address, as with the default random id in a pod. */
  private readonly hasRandomIds: boolean
  /** The site whose clock jumps by years, and back. */
  private readonly jumping: Site | undefined
  private cuts: (readonly [from: readonly Site[], to: readonly Site[]])[] = []
  private readonly joinKeys: string[] = []
  private count = 0

  /** Without a `plan`, the seed chooses the cluster. */
  constructor(seed: number, plan?: { readonly size: number; readonly hasRandomIds: boolean }) {
    const sim = new RecordWorld(seed)
    const skewMs = plan ? 0 : sim.pick([0, 0, SKEW_MS_MAX])
    this.sim = sim
    this.checks = new EnrollmentChecks(sim)
    this.hasRandomIds = plan?.hasRandomIds ?? sim.random() < 0.5
    this.sites = Array.from({ length: plan?.size ?? sim.pick([2, 3, 3, 4, 5]) }, (_, i) => ({
      id: `n${i}`,
      disk: new VotingDisk(),
      skewMs: Math.round((2 * sim.random() - 1) * skewMs),
    }))
    this.jumping = skewMs === 0 && sim.random() < 0.4 ? sim.pick(this.sites) : undefined
  }

  get running(): EnrollingNode[] {
    return this.sites.flatMap(({ node }) => (node?.isOver === false ? node : []))
  }

  /** Starts all nodes at once, and makes a join key that never runs out. */
  async begin(): Promise<void> {
    for (const site of this.sites) this.start(site)
    await this.until(() => this.unsettled())
    await this.finish(this.makeJoinKey(this.running[0] as EnrollingNode, 1_000))
  }

  async disturb(): Promise<void> {
    const { sim, jumping } = this
    for (let step = 0; step < STEPS; step++) {
      this.act(sim.pick(this.sites))
      if (jumping && sim.random() < 0.06) this.jump(jumping, sim.pick([YEARS_MS, -YEARS_MS, 0]))
      const isLong = sim.isPartitioned && sim.random() < 0.03
      await sim.run(isLong ? FORGOTTEN_MS : sim.pick([30, 100, 300, 3_000]) * sim.random())
    }
  }

  async heal(): Promise<void> {
    const { sim, sites } = this
    this.clearFaults()
    if (this.jumping) this.jump(this.jumping, 0)
    for (const { disk } of sites) disk?.setFull(false, sim.world.nowMs)
    await this.until(() => {
      for (const site of sites) if (site.node?.isOver !== false) this.start(site)
      return this.unsettled()
    })
    for (const node of this.running) {
      const outcome = await this.enrollWithRetries(node, `last-${node.id}`)
      const isExcused = (await this.finish(node.records.getClusterTime())).status === 'far-off'
      sim.check(
        outcome === 'enrolled' || isExcused,
        `after healing, ${node.id} responds ${outcome}`,
      )
    }
    await this.until(() =>
      this.running.map((node) => this.checks.findInconsistency(node)).find(Boolean),
    )
  }

  /** With `isNew` the process has a new id and address, even where ids are fixed. */
  start(site: Site, isNew = this.hasRandomIds): EnrollingNode {
    const { sim, sites } = this
    if (isNew) site.id = `${randomBelow(sim.random, 1_000)}-${++this.count}`
    site.machine = { id: site.id, disk: site.disk, skewMs: site.skewMs }
    const node = new EnrollingNode(sim, site.machine as never, this.checks)
    site.node = node
    for (const [from, to] of this.cuts) sim.silence(idsOf(from), idsOf(to))
    void node.start(sites.map(({ id }) => sim.world.getAddress(id)))
    return node
  }

  async stop(node: EnrollingNode): Promise<void> {
    await node.flush()
    await node.records.close()
    await node.leave()
  }

  jump(site: Site, skewMs: number): void {
    site.skewMs = skewMs
    if (site.machine) site.machine.skewMs = skewMs
  }

  /** Blocks one direction, also for processes that start later. */
  cut(from: readonly Site[], to: readonly Site[]): void {
    this.cuts.push([from, to])
    this.sim.silence(idsOf(from), idsOf(to))
  }

  isolate(side: readonly Site[]): void {
    const others = this.sites.filter((site) => !side.includes(site))
    this.cut(side, others)
    this.cut(others, side)
  }

  clearFaults(): void {
    this.cuts = []
    this.sim.healNetwork()
  }

  /** Lets time pass until a promise has its value. */
  async finish<Value>(promise: Promise<Value>): Promise<Value> {
    let isOpen = true
    const closing = promise.finally(() => (isOpen = false))
    await this.until(() => (isOpen ? 'a request has no response' : undefined), 50)
    return closing
  }

  /** A new key pair asks once. */
  async enroll(node: EnrollingNode, name: string, joinKeyHash = this.joinKeys[0]): Promise<string> {
    return node.enroll({ name, publicKey: `key-${++this.count}`, joinKeyHash, address: '' })
  }

  /** Retries an enrollment with the same key pair for some seconds, as an agent does. */
  async enrollWithRetries(node: EnrollingNode, name: string): Promise<string> {
    const applicant = { name, publicKey: name, joinKeyHash: this.joinKeys[0], address: '' }
    for (let tries = 1; ; tries++) {
      const outcome = await this.finish(node.enroll(applicant))
      if (!outcome.startsWith('503') || tries === 12) return outcome
      await this.sim.run(1_000)
    }
  }

  async operate(node: EnrollingNode, id: string, name: string) {
    const before = node.agentIndex.get(name)
    const responding = node.operate(id, name)
    const isRefused =
      id === 'removeAgent' && (node.agentIndex.get(name)?.state ?? 'removed') !== 'removed'
    this.sim.check(!isRefused, `a removal has no effect at ${node.id}`)
    const response = await responding
    const after = node.agentIndex.get(name)
    this.sim.note(`${id} ${response.status}`)
    if (response.status !== 200 || before === undefined) return response
    if (id === 'removeAgent' || 'warnings' in response) this.checks.ended(name, before, 'removed')
    if (id === 'clearAgent' && after === undefined) this.checks.ended(name, before, 'cleared')
    return response
  }

  async makeJoinKey(
    node: EnrollingNode,
    uses: number,
    given: Partial<JoinKey> = {},
  ): Promise<string> {
    const hash = `${++this.count}`.padStart(16, '0')
    const terms = { names: '*', listen: ['{name}'], tenantId: '', labels: {}, needsApproval: false }
    const times = { createdAtMs: 0, endsAtMs: this.sim.dateMs + DAY_MS }
    this.checks.uses.set(joinKeyId(hash), uses)
    if (given.reenroll === 'allow') this.checks.reenrolling.add(joinKeyId(hash))
    this.joinKeys.push(hash)
    const key = { hash, uses, ...terms, ...times, ...given }
    await node.records.put(JOIN_KEY, joinKeyId(hash), key).catch(() => {})
    return hash
  }

  /** Lets time pass until `amiss` finds nothing. */
  async until(amiss: () => string | undefined, stepMs = 500): Promise<void> {
    const { sim } = this
    const endMs = sim.world.nowMs + HEALING_MS
    while (sim.world.nowMs < endMs && amiss() !== undefined) await sim.run(stepMs)
    sim.check(amiss() === undefined, `in the end, ${amiss()}`)
  }

  /** Undefined if all running nodes serve and count, and know it. */
  unsettled(): string | undefined {
    const ids = this.running.map(({ majority }) => majority.voter.state.ids.at(-1) as string)
    for (const { id, state, majority } of this.running) {
      if (state !== 'serving') return `${id} does not serve`
      const { members = [], former, isInitial } = majority.voter.state.accepted ?? {}
      const isBehind =
        (former ?? isInitial) !== undefined || ids.some((one) => !members.includes(one))
      if (isBehind) return `${id} counts ${members.join()}`
      if (majority.lastPoll?.hasQuorum !== true) return `${id} is in a minority`
    }
    return undefined
  }

  private act(site: Site): void {
    const { sim } = this
    const { node, disk } = site
    const chance = sim.random()
    if (node?.isOver !== false) return void this.start(site)
    if (chance < 0.72) return node.state === 'serving' ? this.use(node) : undefined
    if (chance < 0.77) return this.mayEnd(site) ? node.end() : undefined
    if (chance < 0.81)
      return void (node.state === 'serving' && this.mayEnd(site) && this.stop(node))
    if (chance < 0.85) return this.loseDisk(site)
    if (chance < 0.86) return disk?.setFull(!disk.isFull, sim.world.nowMs)
    if (chance < 0.92) return this.clearFaults()
    const side = this.sites.filter((other) => other === site || sim.random() < 0.25)
    const others = this.sites.filter((other) => !side.includes(other) && sim.random() < 0.8)
    if (chance < 0.97) this.isolate(side)
    else if (chance < 0.985) this.cut(side, others)
    else this.cut(others, side)
  }

  /** Often all nodes get the same request at once, which is what a partition makes dangerous. */
  private use(node: EnrollingNode): void {
    const { sim } = this
    const [chance, name] = [sim.random(), sim.pick(NAMES)]
    if (chance < 0.1) {
      return void this.makeJoinKey(node, sim.pick([1, 2]), { needsApproval: sim.random() < 0.7 })
    }
    const joinKey = sim.pick(this.joinKeys.slice(-2))
    const serving = this.running.filter(({ state }) => state === 'serving')
    for (const asked of sim.random() < 0.5 ? serving : [node]) {
      if (chance < 0.55)
        void this.apply(asked, sim.random() < 0.5 ? name : sim.pick(NAMES), joinKey)
      else void this.operate(asked, sim.pick(['approveAgent', 'removeAgent', 'clearAgent']), name)
    }
  }

  private async apply(node: EnrollingNode, name: string, joinKey: string): Promise<void> {
    const { sim } = this
    const outcome = await this.enroll(node, name, joinKey)
    if (outcome.includes('no majority')) sim.note('minority refused')
    if (outcome.includes('clock')) sim.note('wrong clock refused')
    if (outcome.includes('used up')) sim.note('key used up')
    if (outcome === 'enrolled' && sim.isPartitioned) sim.note('enrolled in a partition')
  }

  /**
   * A node with an empty disk that finds all others stopped takes itself for a new cluster, and
   * nothing is promised for that. So one of the others runs until it has heard of them.
   */
  private mayEnd(site: Site): boolean {
    const isInformed = ({ node }: Site) => node?.majority.voter.state.accepted !== undefined
    const isWitness = (other: Site) =>
      other !== site && isInformed(other) && other.node?.state === 'serving' && !other.node.isOver
    return this.sites.every(isInformed) || this.sites.some(isWitness)
  }

  /** A machine is replaced with its disk: one at a time, and not the last copy of a removal. */
  private loseDisk(site: Site): void {
    const { running, sites, sim } = this
    const states = new Set(
      running.map(({ records }) => records.all().map(serializeCanonical).sort().join()),
    )
    const isWhole = running.length === sites.length && this.unsettled() === undefined
    const isSaved = running.every(({ records }) => records.getStats().unsaved === 0)
    if (sites.length < 3 || !isWhole || !isSaved || states.size > 1) return
    sim.note('disk lost')
    site.node?.end()
    site.disk = new VotingDisk()
    this.start(site)
  }
}

function idsOf(sites: readonly Site[]): string[] {
  return sites.map(({ id }) => id)
}

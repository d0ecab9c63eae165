import { DAY_MS } from '#std/duration.ts'
import type { Cluster } from './cluster.ts'
import { type Host, VoterDisk } from './host.ts'

const HOSTS_MAX = 5

/** Injects a fault at a host whose node is running. Returns false if it does not apply. */
type Fault = (cluster: Cluster, host: Host) => false | void

/** Every fault that could stop the cluster ends by itself, except for the loss of a disk. */
export const FAULTS = {
  partition(cluster, host) {
    const [side, others] = split(cluster, host)
    const durationMs = pickDuration(cluster)
    block(cluster, side, others, durationMs)
    block(cluster, others, side, durationMs)
  },
  'one-way-partition'(cluster, host) {
    const sides = split(cluster, host)
    if (cluster.sim.random() < 0.5) sides.reverse()
    block(cluster, ...sides, pickDuration(cluster))
  },
  'delayed-messages'(cluster) {
    cluster.delayRate = cluster.sim.pick([0.02, 0.1, 0.2])
  },
  'lost-messages'(cluster) {
    cluster.lossRate = cluster.sim.pick([0.02, 0.1, 0.2])
  },
  'wrong-view'(_, { node }) {
    return node.isServing && node.view.falsify()
  },
  'duelling-coordinators'({ nodes, sim }) {
    for (const { view } of nodes) view.claimsToBeOldest = sim.random() < 0.7
  },
  crash(cluster, host) {
    if (!host.node.mayCrash) return false
    host.node.exit()
    return restart(cluster, host)
  },
  'power-failure'(cluster) {
    for (const { host } of cluster.nodes) FAULTS.crash(cluster, host)
  },
  stop(cluster, host) {
    if (host.node.state !== 'serving') return false
    return void host.node.stop().then(() => restart(cluster, host))
  },
  join(cluster) {
    if (cluster.hosts.length >= HOSTS_MAX) return false
    do cluster.start(cluster.addHost())
    while (cluster.hosts.length < HOSTS_MAX && cluster.sim.random() < 0.5)
    return undefined
  },
  'scale-down'(cluster, host) {
    if (host.node.state !== 'serving' || isLastCopy(cluster, host)) return false
    return void host.node.stop().then(() => retire(cluster, host))
  },
  /** The new node starts before or after the old one is killed. */
  replacement(cluster, host) {
    if (cluster.hosts.length > HOSTS_MAX || isLastCopy(cluster, host)) return false
    restart(cluster, cluster.addHost())
    return cluster.after(pickDuration(cluster), () => retire(cluster, host))
  },
  'lost-disk'(cluster, host) {
    if (isLastCopy(cluster, host)) return false
    host.node.exit()
    host.disk = new VoterDisk()
    return restart(cluster, host)
  },
  'slow-disk'({ sim }, { disk }) {
    disk.latencyMs = { records: sim.pick([5, 100, 500]), votes: sim.pick([5, 100, 300]) }
  },
  'hung-disk'(cluster, { disk }) {
    disk.hungUntilMs = cluster.sim.world.nowMs + 2 * pickDuration(cluster)
  },
  'full-disk'(cluster, host) {
    const { disk } = host
    disk.isFull = true
    cluster.after(pickDuration(cluster), () => {
      disk.isFull = false
      cluster.start(host)
    })
  },
  'clock-jump'({ sim }, host) {
    host.skewMs = Math.round((2 * sim.random() - 1) * sim.pick([2_000, 600_000, 730 * DAY_MS]))
  },
} satisfies Record<string, Fault>

export type FaultName = keyof typeof FAULTS
export const FAULT_NAMES = Object.keys(FAULTS) as FaultName[]

function pickDuration({ sim }: Cluster): number {
  return sim.pick([300, 1_000, 3_000]) * sim.random()
}

/** A host that is on neither side still reaches both. */
function split({ hosts, sim }: Cluster, host: Host): [Host[], Host[]] {
  const side = hosts.filter((other) => other === host || sim.random() < 0.3)
  return [side, hosts.filter((other) => !side.includes(other) && sim.random() < 0.9)]
}

function block(cluster: Cluster, senders: Host[], receivers: Host[], durationMs: number): void {
  for (const { id, blocked } of senders) {
    for (const receiver of receivers) {
      cluster.log?.(`${id} cannot send to ${receiver.id} for ${durationMs.toFixed(0)} ms`)
      blocked.add(receiver)
      cluster.after(durationMs, () => blocked.delete(receiver))
    }
  }
}

/** Half of the restarts are fast enough to take part in the round that the crash interrupted. */
function restart(cluster: Cluster, host: Host): void {
  const { sim } = cluster
  if (sim.random() < 0.25) host.id = cluster.createId()
  cluster.after(sim.random() < 0.5 ? 1 : pickDuration(cluster), () => cluster.start(host))
}

function retire(cluster: Cluster, host: Host): void {
  if (!cluster.hosts.includes(host)) return
  if (isLastCopy(cluster, host)) return cluster.start(host)
  if (host.node?.isRunning) host.node.exit()
  cluster.hosts.splice(cluster.hosts.indexOf(host), 1)
}

/** Without any disk that has voter state, the remaining nodes would be a new cluster. */
function isLastCopy({ hosts }: Cluster, host: Host): boolean {
  return hosts.every((other) => other === host || !other.disk.hasAcceptedProposal)
}

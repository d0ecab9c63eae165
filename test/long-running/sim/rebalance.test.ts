import { expect, test } from 'vitest'
import { upstreamsToShed } from '#core/routing-table/rebalance.ts'
import { randomBelow, seededRandom } from '#std/prng.ts'
import type { Random } from '#std/prng.ts'
import { SEED } from '../../support/runner/seed.ts'

const CONFIG = { threshold: 0.2, shedRate: 0.01, minConns: 50 }
const NODES = 50
const TUNNELS = 20_000

/** The age of a node's knowledge about the others, in rounds of one second. */
const VIEW_AGE = 2

/**
 * Nodes that consist of a number of tunnels only. In each round of one second, every node decides
 * from its own knowledge, and a load balancer distributes the shed tunnels at random.
 */
class Cluster {
  readonly tunnels: number[]
  /** The furthest that a node has shed below the threshold, in tunnels. */
  overshoot = 0
  private readonly random: Random
  private readonly views: number[][] = []

  constructor(random: Random) {
    this.random = random
    this.tunnels = Array.from({ length: NODES }, () => TUNNELS / NODES)
  }

  join(): void {
    this.tunnels.push(0)
    this.views.length = 0
  }

  leave(): void {
    const [left = 0] = this.tunnels.splice(randomBelow(this.random, this.tunnels.length), 1)
    this.views.length = 0
    this.spread(left, -1)
  }

  /** Runs one round. Returns the number of shed tunnels. */
  round(): number {
    this.views.push([...this.tunnels])
    if (this.views.length > VIEW_AGE + 1) this.views.shift()
    const [view = []] = this.views
    const shed = this.tunnels.map((local, node) => {
      const others = view.filter((_count, other) => other !== node)
      return upstreamsToShed(local, others, CONFIG)
    })
    for (const [node, count] of shed.entries()) {
      const kept = (this.tunnels[node] as number) - count
      this.tunnels[node] = kept
      if (count > 0) this.overshoot = Math.max(this.overshoot, this.threshold - kept)
    }
    for (const [node, count] of shed.entries()) this.spread(count, node)
    return shed.reduce((sum, count) => sum + count, 0)
  }

  /** The number of tunnels above which a node is too full. */
  get threshold(): number {
    return (TUNNELS / this.tunnels.length) * (1 + CONFIG.threshold)
  }

  private spread(count: number, not: number): void {
    for (let i = 0; i < count; i++) {
      let node = randomBelow(this.random, this.tunnels.length)
      while (node === not) node = randomBelow(this.random, this.tunnels.length)
      this.tunnels[node] = (this.tunnels[node] as number) + 1
    }
  }
}

/** The number of rounds until no node sheds tunnels; infinite if they never stop. */
function settle(cluster: Cluster): number {
  const roundsMax = 600
  for (let round = 0, quiet = 0; round < roundsMax; round++) {
    quiet = cluster.round() === 0 ? quiet + 1 : 0
    if (quiet > 2 * VIEW_AGE) return round
  }
  return Number.POSITIVE_INFINITY
}

test('upstreamsToShed: fifty nodes converge to a stable balance after random joins and leaves', () => {
  const random = seededRandom(SEED)
  const cluster = new Cluster(random)
  for (let change = 0; change < 40; change++) {
    for (let times = 1 + randomBelow(random, 10); times > 0; times--) {
      if (random() < 0.5 || cluster.tunnels.length < 30) cluster.join()
      else cluster.leave()
    }
    const rounds = settle(cluster)
    const about = `change ${change}, ${rounds} rounds, overshoot ${cluster.overshoot}`
    let movesAtRest = 0
    for (let quiet = 0; quiet < 50; quiet++) movesAtRest += cluster.round()
    expect({
      about,
      comesToRest: rounds < 600,
      // Every move is necessary: it takes a tunnel from a node that is too full. The number of
      // moves is up to the load balancer, which also leads tunnels to full nodes. As few as a sixth
      // of the nodes have room (1 - 1 / 1.2), so a surplus tunnel moves up to six times on average.
      //
      // The bound holds for every seed. A node adds its present number to the others' old ones, so
      // its total is short by at most what it shed in VIEW_AGE rounds: 2 × 7 tunnels among the
      // fewest nodes, 29. That lowers its threshold by 1.2 × 14 / 29, less than one tunnel.
      isThrifty: cluster.overshoot < 1,
      // At rest all views are up to date, and a node sheds every whole tunnel above the threshold.
      isBalanced: Math.max(...cluster.tunnels) <= cluster.threshold + 1,
      movesAtRest,
    }).toEqual({ about, comesToRest: true, isThrifty: true, isBalanced: true, movesAtRest: 0 })
  }
  expect(cluster.tunnels.reduce((sum, count) => sum + count, 0)).toBe(TUNNELS)
})

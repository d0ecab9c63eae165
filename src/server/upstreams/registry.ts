import type { Metrics } from '../../metrics/metrics.ts'
import { assert } from '../../std/assert.ts'
import { OutlierEjection } from '../../cluster/outlier-ejection.ts'
import { listenerKey } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { LocalUpstream } from './upstream.ts'

/** Called whenever the number of an endpoint's upstreams on this node has changed. */
export type EndpointHandler = (routeKey: RouteKey, upstreamCount: number) => void

/** How long an upstream is skipped that cannot reach its service. */
const SUSPENDED = { ejectMs: 1_000, ejectMaxMs: 30_000 }

/** The number of an endpoint's upstreams that are compared for a request. */
const COMPARED_MAX = 8

/**
 * The upstreams of one endpoint. `pick` takes the upstream with the fewest requests in flight, and
 * among equals the next one in turn. Of more than COMPARED_MAX upstreams each pick compares others:
 *
 *     [ a  b  c  d  e ]      next = 2: compared in the order c, d, e, a, …
 */
class Group {
  readonly members: LocalUpstream[] = []
  private next = 0

  pick(isEligible: (member: LocalUpstream) => boolean): LocalUpstream | undefined {
    const { members } = this
    let best: LocalUpstream | undefined
    let bestCount = Number.POSITIVE_INFINITY
    let bestAt = this.next
    for (let compared = 0, i = 0; i < members.length && compared < COMPARED_MAX; i++) {
      const at = (this.next + i) % members.length
      const member = members[at] as LocalUpstream
      if (!member.canOpen || !isEligible(member)) continue
      compared += 1
      const { streamCount } = member
      if (streamCount >= bestCount) continue
      best = member
      bestCount = streamCount
      bestAt = at
    }
    this.next = bestAt + 1
    return best
  }
}

const ANY = (): boolean => true

/** The upstreams that are connected to this node and accept requests, by endpoint. */
export class EndpointRegistry {
  private readonly groups = new Map<RouteKey, Group>()
  private readonly watchers: EndpointHandler[] = []
  /** By endpoint and listener: an agent chooses its id, and may choose that of another. */
  private readonly ejections = new OutlierEjection<string>(SUSPENDED)
  /** The key of each upstream in `ejections`. */
  private readonly keys = new WeakMap<LocalUpstream, string>()
  private total = 0

  /** A registry with metrics. */
  static measured(metrics: Metrics): EndpointRegistry {
    const registry = new EndpointRegistry()
    metrics.gauge(
      'piko_upstreams_connected_upstreams',
      'Upstreams connected to this node.',
      () => registry.upstreamCount,
    )
    metrics.gauge(
      'piko_upstreams_registered_endpoints',
      'Endpoints with an upstream on this node.',
      () => registry.endpointCount,
    )
    return registry
  }

  get upstreamCount(): number {
    return this.total
  }

  get endpointCount(): number {
    return this.groups.size
  }

  /** Each endpoint with its number of upstreams; at least one. */
  *counts(): Generator<readonly [routeKey: RouteKey, upstreamCount: number]> {
    for (const [routeKey, group] of this.groups) yield [routeKey, group.members.length]
  }

  /** Each endpoint with its upstreams. */
  *upstreams(): Generator<readonly [routeKey: RouteKey, upstreams: readonly LocalUpstream[]]> {
    for (const [routeKey, group] of this.groups) yield [routeKey, group.members]
  }

  upstreamsOf(routeKey: RouteKey): readonly LocalUpstream[] {
    return this.groups.get(routeKey)?.members ?? []
  }

  watch(watcher: EndpointHandler): void {
    this.watchers.push(watcher)
  }

  /** Adds an upstream. The returned call removes it; further calls have no effect. */
  add(routeKey: RouteKey, upstream: LocalUpstream): () => void {
    let group = this.groups.get(routeKey)
    if (group === undefined) {
      group = new Group()
      this.groups.set(routeKey, group)
    }
    group.members.push(upstream)
    this.keys.set(upstream, listenerKey({ routeKey, listenerId: upstream.listenerId }))
    this.total += 1
    this.changed(routeKey, group)
    let present = true
    return () => {
      if (present) this.remove(routeKey, upstream)
      present = false
    }
  }

  /**
   * The next upstream of the endpoint that takes requests and is not known to be unable to reach
   * its service; undefined when there is none.
   */
  pick(routeKey: RouteKey): LocalUpstream | undefined {
    return this.groups.get(routeKey)?.pick(this.isSound)
  }

  /** An upstream that `isFit`, if possible one that is not known to fail to reach its service. */
  pickFit(
    routeKey: RouteKey,
    isFit: (upstream: LocalUpstream) => boolean,
  ): LocalUpstream | undefined {
    const group = this.groups.get(routeKey)
    return (
      group?.pick((upstream) => isFit(upstream) && this.isSound(upstream)) ?? group?.pick(isFit)
    )
  }

  /** A tunnel of that listener which takes requests, whether it can reach its service or not. */
  pickListener(routeKey: RouteKey, listenerId: string): LocalUpstream | undefined {
    return this.groups.get(routeKey)?.pick((upstream) => upstream.listenerId === listenerId)
  }

  has(routeKey: RouteKey): boolean {
    return this.groups.has(routeKey)
  }

  /** An upstream that `pick` leaves out, for requests without another upstream. */
  pickEjected(routeKey: RouteKey): LocalUpstream | undefined {
    return this.groups.get(routeKey)?.pick(ANY)
  }

  /** An upstream cannot reach its service: `pick` leaves it out for a while. */
  serviceUnreachable(upstream: LocalUpstream): void {
    this.ejections.failed(this.keyOf(upstream), performance.now())
  }

  /** Whether the service of a listener was out of reach just now. */
  isEjected(routeKey: RouteKey, listenerId: string): boolean {
    if (this.ejections.isEmpty) return false
    return this.ejections.isEjected(listenerKey({ routeKey, listenerId }), performance.now())
  }

  private readonly isSound = (upstream: LocalUpstream): boolean => {
    const { ejections } = this
    return ejections.isEmpty || !ejections.isEjected(this.keyOf(upstream), performance.now())
  }

  private keyOf(upstream: LocalUpstream): string {
    const key = this.keys.get(upstream)
    assert(key !== undefined, 'the upstream was added')
    return key
  }

  private remove(routeKey: RouteKey, upstream: LocalUpstream): void {
    const group = this.groups.get(routeKey)
    const index = group?.members.indexOf(upstream) ?? -1
    assert(group !== undefined && index >= 0, 'a removed upstream was there')
    group.members.splice(index, 1)
    this.ejections.recovered(this.keyOf(upstream))
    this.total -= 1
    if (group.members.length === 0) this.groups.delete(routeKey)
    this.changed(routeKey, group)
  }

  private changed(routeKey: RouteKey, group: Group): void {
    for (const watcher of this.watchers) watcher(routeKey, group.members.length)
  }
}

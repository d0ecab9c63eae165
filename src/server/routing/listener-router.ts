import { chooseListener } from '../../cluster/listener-choice.ts'
import type { EndpointListeners, ListenerTarget } from '../../cluster/listener-table.ts'
import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { type ClusterNode, listenerKey } from '../../cluster/node.ts'
import { OutlierEjection } from '../../cluster/outlier-ejection.ts'
import type { Counter } from '../../metrics/counter.ts'
import type { Family } from '../../metrics/family.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import type { ListenerChoice } from '../balancing/listener-choice.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import type { Upstream, UpstreamSearch } from '../upstreams/upstream.ts'

export interface ListenerRouterOptions {
  readonly registry: EndpointRegistry
  readonly table: ClusterTable
  readonly metrics: Metrics
  /** Requests and connections in flight from here to a node. */
  readonly inFlight: (nodeId: string) => number
  /** The node as an upstream for the request; `unreachable`: its listener's service is. */
  readonly relay: (
    node: ClusterNode,
    search: UpstreamSearch,
    listener: { readonly id: string; readonly unreachable: () => void },
  ) => Upstream
}

/** A search in which the choice of a listener may not be free. */
export interface BalancedSearch extends UpstreamSearch {
  readonly choice?: ListenerChoice | undefined
}

/** How long a listener is avoided whose node reports that its service is out of reach. */
const EJECTED = { ejectMs: 1_000, ejectMaxMs: 30_000 }

/**
 * - kept: the listener of the request's session has it
 * - chosen: there was no session, or the mode knows none
 * - moved: the listener of the session is gone, or a route leads to others: one of these has it
 * - lost: the same, and no other can have it
 */
type Decision = 'kept' | 'chosen' | 'moved' | 'lost'

/** Finds an upstream for requests that may not go to any listener of their endpoint. */
export class ListenerRouter {
  private readonly options: ListenerRouterOptions
  /** By endpoint and listener: an agent chooses its id, and may choose that of another. */
  private readonly ejections = new OutlierEjection<string>(EJECTED)
  private readonly decisions: Family<Counter>
  /** The members of `decisions` by mode, so that a request joins no labels. */
  private readonly counters: Record<string, Partial<Record<Decision, Counter>>> = {}

  constructor(options: ListenerRouterOptions) {
    this.options = options
    this.decisions = options.metrics.counterFamily(
      'piko_routing_decisions_total',
      'Requests of endpoints whose listeners are told apart, by affinity and outcome.',
      ['mode', 'outcome'],
    )
  }

  pick(
    search: UpstreamSearch,
    choice: ListenerChoice,
    listeners: EndpointListeners,
  ): Upstream | undefined {
    if (!choice.hasSession) return this.choose({ search, choice, listeners }, 'chosen')
    const bound = choice.sessionListener(listeners)
    const isFit =
      !search.healthyOnly || (bound !== undefined && this.isEligible({ search, choice }, bound))
    const isKept = bound !== undefined && isFit && !leadsElsewhere(choice, bound, listeners)
    const upstream = isKept ? this.reach({ search, choice }, bound) : undefined
    if (upstream !== undefined) this.decided(choice, 'kept')
    if (upstream !== undefined || choice.isBound) return upstream
    return this.choose({ search, choice, listeners }, 'moved')
  }

  /** No listener can have the request. */
  lost(choice: ListenerChoice): void {
    this.decided(choice, 'lost')
  }

  /**
   * The best listener that can be reached: one that the request is meant for, else another one.
   * Listeners that failed a moment ago come last.
   */
  private choose(request: Choosing, decision: Decision): Upstream | undefined {
    const { choice, listeners, search } = request
    const isEligible = (target: ListenerTarget): boolean => this.isEligible(request, target)
    const isBest = (target: ListenerTarget): boolean => choice.isMeant(target) && isEligible(target)
    const upstream =
      (listeners.isUniform && choice.keyHash === undefined
        ? this.chooseWhere(request, (target) => this.isLocal(target) && isBest(target))
        : undefined) ??
      this.chooseWhere(request, isBest) ??
      this.chooseWhere(request, isEligible) ??
      (search.healthyOnly === true ? undefined : this.chooseWhere(request, ANY))
    if (upstream !== undefined) this.decided(choice, decision)
    return upstream
  }

  private chooseWhere(
    request: Choosing,
    isEligible: (target: ListenerTarget) => boolean,
  ): Upstream | undefined {
    const { keyHash } = request.choice
    const { targets } = request.listeners
    let isUsable = isEligible
    for (;;) {
      const target = chooseListener(targets, { keyHash, isUsable }, Math.random)
      if (target === undefined) return undefined
      const upstream = this.reach(request, target)
      if (upstream !== undefined) return upstream
      const isUsableBefore = isUsable
      isUsable = (other) => other !== target && isUsableBefore(other)
    }
  }

  /** Whether the listener's service is not known to fail, and sessions can be bound to it. */
  private isEligible(
    { search: { routeKey }, choice: { mode } }: Pick<Choosing, 'search' | 'choice'>,
    { id, nodes }: ListenerTarget,
  ): boolean {
    const { table, registry } = this.options
    if (id === '' && (mode.kind === 'cookie' || mode.kind === 'mcp')) return false
    if (registry.isEjected(routeKey, id)) return false
    if (this.ejections.isEmpty && table.ejections.isEmpty) return true
    const nowMs = performance.now()
    if (this.ejections.isEjected(listenerKey({ routeKey, listenerId: id }), nowMs)) return false
    return table.ejections.isEmpty || nodes.some((node) => !this.isNodeEjected(node, nowMs))
  }

  private isNodeEjected({ id }: ClusterNode, nowMs: number): boolean {
    return this.options.table.ejections.isEjected(id, nowMs)
  }

  private isLocal({ nodes }: ListenerTarget): boolean {
    return nodes.includes(this.options.table.localNode)
  }

  /** The listener by its tunnel to this node, else by another node. */
  private reach(
    { search, choice }: Pick<Choosing, 'search' | 'choice'>,
    target: ListenerTarget,
  ): Upstream | undefined {
    if (choice.passedOver?.includes(target.id) === true) return undefined
    const upstream = this.tunnelOf(search, target) ?? this.relayTo(search, target)
    if (upstream !== undefined) choice.pickedId = target.id
    return upstream
  }

  private tunnelOf({ routeKey }: UpstreamSearch, target: ListenerTarget): Upstream | undefined {
    if (!this.isLocal(target)) return undefined
    const { registry } = this.options
    return target.id === '' ? registry.pick(routeKey) : registry.pickListener(routeKey, target.id)
  }

  private relayTo(search: UpstreamSearch, { id, nodes }: ListenerTarget): Upstream | undefined {
    const { table, relay } = this.options
    const { routeKey, triedNodes } = search
    const untried = nodes.filter(
      (node) => node !== table.localNode && !triedNodes.has(wayTo(node, id)),
    )
    const nowMs = performance.now()
    const sound = untried.filter((node) => !node.isLeaving && !this.isNodeEjected(node, nowMs))
    const node = this.leastBusy(sound.length > 0 ? sound : untried)
    if (node === undefined) return undefined
    triedNodes.add(wayTo(node, id))
    const unreachable = (): void =>
      this.ejections.failed(listenerKey({ routeKey, listenerId: id }), performance.now())
    return relay(node, search, { id, unreachable })
  }

  private leastBusy(nodes: readonly ClusterNode[]): ClusterNode | undefined {
    const { inFlight } = this.options
    return nodes.reduce<ClusterNode | undefined>((best, node) => {
      return best === undefined || inFlight(node.id) < inFlight(best.id) ? node : best
    }, undefined)
  }

  private decided({ mode }: ListenerChoice, decision: Decision): void {
    const counters = (this.counters[mode.kind] ??= {})
    const counter = (counters[decision] ??= this.decisions.with(mode.kind, decision))
    counter.inc()
  }
}

interface Choosing {
  readonly search: UpstreamSearch
  readonly choice: ListenerChoice
  readonly listeners: EndpointListeners
}

const ANY = (): boolean => true

/** Whether a route leads a request away from the listener of its session. */
function leadsElsewhere(
  { isBound, isMeant }: ListenerChoice,
  listener: ListenerTarget,
  { targets }: EndpointListeners,
): boolean {
  return !isBound && !isMeant(listener) && targets.some(isMeant)
}

/** A listener on a node, among the nodes that were tried. */
function wayTo({ id }: ClusterNode, listenerId: string): string {
  return listenerId === '' ? id : `${id}/${listenerId}`
}

import { ClusterTable, DEFAULT_CLUSTER_TABLE } from '../../cluster/cluster-table.ts'
import { TcpTransport } from '../../mux/tcp-transport.ts'
import { BalancingRules } from '../balancing/balancing-rules.ts'
import { ListenerChoices } from '../balancing/listener-choices.ts'
import type { ListenerNotices } from '../balancing/listener-notices.ts'
import { SessionTags } from '../balancing/session-tags.ts'
import type { Foundation } from './node-foundation.ts'
import { GossipPort, StreamKind } from '../peers/gossip-port.ts'
import { clusterSecrets, KeyRing } from '../peers/key-ring.ts'
import type { Announcer } from '../peers/membership.ts'
import { bypassesKeys } from './port-exposure.ts'
import { NodeCalls } from '../calls/node-calls.ts'
import { RelaySessions } from '../relay/relay-sessions.ts'
import { EndpointPolicies } from '../policy/endpoint-policy.ts'
import { HostDirectory } from '../policy/host-directory.ts'
import { Router } from '../routing/router.ts'
import type { TlsNotices } from '../tunnels/tls-notices.ts'
import { EndpointRegistry } from '../upstreams/registry.ts'
import { WorkerChoice } from '../workers/worker-choice.ts'

export type Routing = ReturnType<typeof buildRouting>

/** The upstreams of this node, the other nodes, and the choice between them. */
export function buildRouting(foundation: Foundation) {
  const { nodeId, config, logger, metrics, limits, youngGc, runtime, tracing } = foundation
  const { take, forwardCall, merge, dialWorker } = foundation.processes
  const { holdMs } = config.proxy
  const registry = EndpointRegistry.measured(metrics)
  const gossipPort = new GossipPort({
    keys: KeyRing.configured(config.cluster),
    isClosed: bypassesKeys(config),
    limits: limits.forGossip(),
    youngGc,
    handOver: take && ((socket) => take('gossip', socket, () => {})),
  })
  const relays = new RelaySessions({
    runtime,
    registry,
    metrics,
    logger: logger.child('relay'),
    dial: (address) =>
      new TcpTransport(
        dialWorker?.(address) ?? ((done) => gossipPort.dial(address, StreamKind.relay, done)),
      ),
    budget: limits.budget,
    windowBytesMax: config.stream.maxWindowSize,
    limited: limits.noteEnd,
    isAuthenticated: config.cluster.secret.isSet,
    tracer: tracing?.relays,
    workers: {
      forwardCall,
      merge,
      choice: dialWorker && new WorkerChoice({ registry, table: () => table }),
    },
  })
  const table: ClusterTable = new ClusterTable(
    nodeId,
    { random: Math.random, inFlight: (id) => relays.inFlight(id) },
    { ...DEFAULT_CLUSTER_TABLE, disappearedMemoryMs: holdMs },
  )
  const router = new Router({ registry, table, relays, metrics, holdMs })
  const calls = new NodeCalls({ nodeId, table, sessions: relays, budget: limits.budget })
  const hosts = new HostDirectory(config.proxy.hosts, (name) => table.claimantOf(name))
  const rules = new BalancingRules(config.proxy)
  const tags = new SessionTags(clusterSecrets(config.cluster))
  const choices = new ListenerChoices({ listeners: table.listeners, tags })
  const policies = new EndpointPolicies({ table, rules, isServed: (key) => router.isServed(key) })
  return { registry, gossipPort, relays, table, router, calls, hosts, rules, choices, policies }
}

interface Notices {
  readonly notices: ListenerNotices
  readonly tlsNotices: TlsNotices
}

/** Hands the events of the routing to the parts that handle them. */
export function connectRouting(
  { registry, relays, table, router, policies, notices, tlsNotices }: Routing & Notices,
  announcer: Announcer,
): void {
  // A node that a session broke off to is passed over for a while.
  relays.watchLost((id) => table.ejections.failed(id, performance.now()))
  // Other nodes learn how many upstreams an endpoint has here; requests that wait for it go on.
  registry.watch((routeKey, upstreamCount) => {
    // An endpoint has listeners for as long as it has upstreams, so that its affinity is known.
    if (upstreamCount > 0) notices.update(routeKey)
    tlsNotices.update(routeKey)
    announcer.advertiseEndpoint(routeKey, upstreamCount)
    if (upstreamCount === 0) notices.update(routeKey)
    else router.appeared(routeKey)
  })
  // Requests wait for the listener of their session; one that asks for more concerns the others.
  table.listeners.watch((routeKey) => {
    policies.changed(routeKey)
    notices.update(routeKey)
    router.appeared(routeKey)
  })
  table.tlsEndpoints.watch((routeKey) => policies.changed(routeKey))
}

import { ClusterTable, DEFAULT_CLUSTER_TABLE_CONFIG } from '#core/routing-table/cluster-table.ts'
import { TcpTransport } from '#io/mux/tcp-transport.ts'
import { BalancingRules } from '../ingress/balancing/balancing-rules.ts'
import { NodeCalls } from '../cluster/rpc/node-calls.ts'
import { GossipPort, StreamKind } from '../cluster/membership/gossip-port.ts'
import { KeyRing } from '../cluster/membership/key-ring.ts'
import type { InternalHostHandler } from '../ingress/access/access-method.ts'
import { AccessRules } from '../ingress/access/rules/access-rules.ts'
import { EndpointPolicies } from '../ingress/access/endpoint-policy.ts'
import { ForwardingPolicy } from '../ingress/access/forwarding-policy.ts'
import { HostDirectory } from '../ingress/hosts/host-directory.ts'
import { MemoryAdmission } from '../proxy/exchange/memory-admission.ts'
import { PublicOrigins } from '../ingress/hosts/public-origins.ts'
import { RelaySessions } from '../cluster/relay/relay-sessions.ts'
import { Router } from '../proxy/routing/router.ts'
import { EndpointRegistry } from '../base/upstreams/registry.ts'
import { WorkerSelector } from './workers/worker-selector.ts'
import { ExposureMonitor } from './exposure-monitor.ts'
import { CoreServices } from './core-services.ts'
import { Resumption } from '../proxy/routing/resumption.ts'
import { ShareDomain } from '../ingress/hosts/share-domain.ts'

/**
 * The routing components: this process's upstreams, the table of other nodes, and the router that
 * chooses between them.
 */
export class RoutingServices extends CoreServices {
  readonly registry = EndpointRegistry.withMetrics(this.metrics)
  readonly gossipPort = new GossipPort({
    keys: KeyRing.fromConfig(this.config.cluster),
    limits: this.limits.forGossip(),
    youngGc: this.youngGc,
    handOver:
      this.processes.handOver &&
      ((socket) => this.processes.handOver?.('gossip', socket, () => {})),
  })
  readonly table: ClusterTable = new ClusterTable(
    this.nodeId,
    { random: Math.random, getInFlightCount: (id) => this.relays.getInFlightCount(id) },
    { ...DEFAULT_CLUSTER_TABLE_CONFIG, disappearedEndpointTtlMs: this.config.proxy.holdMs },
  )
  readonly relays = this.buildRelays()
  readonly router = new Router({
    registry: this.registry,
    table: this.table,
    relays: this.relays,
    metrics: this.metrics,
    holdMs: this.config.proxy.holdMs,
  })
  readonly resumption = new Resumption({
    timeoutMs: this.config.stream.resume ? this.config.stream.outageTimeoutMs : 0,
    windowBytesMax: this.config.stream.maxWindowSize,
    budget: this.limits.budget,
    timer: this.runtime.timer,
    onAborted: this.limits.recordSessionLimit,
    router: this.router,
    table: this.table,
    registry: this.registry,
    metrics: this.metrics,
  })
  readonly calls = new NodeCalls({
    nodeId: this.nodeId,
    table: this.table,
    sessions: this.relays,
    budget: this.limits.budget,
    runLocal: this.processes.callPrimary ?? (async (name, body) => this.runCall(name, body)),
  })
  readonly shareDomain = new ShareDomain(this.config.sharing.domain)
  readonly hosts = new HostDirectory(this.config.proxy.hosts, (name) => {
    // A node without the share domain may have accepted the claim.
    const routeKey = this.table.findEndpointByHost(name)
    return routeKey && this.shareDomain.allows(name, routeKey) ? routeKey : undefined
  })
  readonly internalHosts: InternalHostHandler[] = []
  readonly publicOrigins = new PublicOrigins({
    publicUrl: this.config.proxy.publicUrl,
    hosts: this.hosts,
    shareDomain: this.shareDomain,
    tenants: this.tenants,
    findTenantByHost: (host) => this.authentication.proxyGate.findTenantByHost(host),
  })
  readonly accessRules = new AccessRules(this.config.proxy.access)
  readonly forwarding: ForwardingPolicy = new ForwardingPolicy(this.config.proxy, this.accessRules)
  readonly exposureMonitor: ExposureMonitor = new ExposureMonitor(this.config, this)
  readonly balancingRules = new BalancingRules(this.config.proxy)
  readonly policies = new EndpointPolicies({
    table: this.table,
    accessRules: this.accessRules,
    balancingRules: this.balancingRules,
    isServed: (routeKey) => this.router.isServed(routeKey),
  })

  /** Runs an RPC that this node sent to itself. */
  async runCall(name: string, body: unknown): Promise<unknown> {
    return this.relays.calls.run(name, body, { nodeId: this.nodeId })
  }

  private buildRelays(): RelaySessions {
    const { config, registry, table, gossipPort, limits } = this
    const { forwardCall, callWorkers, dialWorker } = this.processes
    const relays = new RelaySessions({
      nodeId: this.nodeId,
      runtime: this.runtime,
      registry,
      getForwardedPolicy: () => this.forwarding.forwarded,
      metrics: this.metrics,
      logger: this.logger.child('relay'),
      dial: (address) =>
        new TcpTransport(
          dialWorker?.(address) ?? ((done) => gossipPort.dial(address, StreamKind.relay, done)),
        ),
      budget: limits.budget,
      admit: new MemoryAdmission(limits.budget, (client) => limits.recordExceeded('memory', client))
        .admitRelayed,
      windowBytesMax: config.stream.maxWindowSize,
      outageTimeoutMs: config.stream.outageTimeoutMs,
      onLimitExceeded: limits.recordSessionLimit,
      isAuthenticated: config.cluster.secret.isSet,
      tracer: this.tracing?.relayTracer,
      workers: {
        forwardCall,
        callWorkers,
        selector: dialWorker && new WorkerSelector({ registry, table: () => table }),
      },
    })
    // When the relay session to a node is lost, temporarily eject that node from load balancing.
    relays.watchSessionLost((id) => table.ejections.recordFailure(id, performance.now()))
    return relays
  }
}

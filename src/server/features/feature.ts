import type { Authentication } from '#io/auth/authentication.ts'
import type { PortGate } from '#io/auth/gates/port-gate.ts'
import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { SettingRow } from '#io/config/describe/setting-rows.ts'
import type { Logger } from '#io/log/logger.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { assert } from '#std/assert.ts'
import type { AdminLogin } from '../admin/admin-login.ts'
import type { DescribedOperation, BoundOperation, Operation } from '../admin/api/operation.ts'
import type { ListenerAdvertiser } from '../ingress/balancing/listener-advertiser.ts'
import type { Calls, CallHandler } from '../cluster/rpc/call.ts'
import type { NodeOrder } from '../cluster/rpc/node-order.ts'
import type { CertificateList } from '../ingress/certificates/certificate-list.ts'
import type {
  CertificateProvider,
  AcmeChallenges,
  PortTls,
} from '../ingress/certificates/port-tls.ts'
import type { EventBus } from '../base/events/event-bus.ts'
import type { PikoEvent } from '../base/events/event.ts'
import type { Announcer } from '../cluster/membership/membership.ts'
import type { NodeLimits } from '../ingress/limits/node-limits.ts'
import type { AccessMethod, InternalHostHandler } from '../ingress/access/access-method.ts'
import type { OpenConnections } from '../ingress/access/open-connections.ts'
import type { ForwardingPolicy } from '../ingress/access/forwarding-policy.ts'
import type { ImpliedRules } from '../ingress/access/rules/implied-rules.ts'
import type { AccessRules } from '../ingress/access/rules/access-rules.ts'
import type { HostDirectory } from '../ingress/hosts/host-directory.ts'
import type { PublicOrigins } from '../ingress/hosts/public-origins.ts'
import type { EndpointPolicies, FilterProvider } from '../ingress/access/endpoint-policy.ts'
import type { ProblemList } from '../base/problems/problem-list.ts'
import type { ProxyPort } from '../proxy/proxy-port.ts'
import type { RequestTelemetry, RequestWatcher } from '../proxy/request-telemetry.ts'
import type { RecordHandler, RecordKind } from '../state/records/record-kind.ts'
import type { RecordStore } from '../state/records/record-store.ts'
import type { RelaySessions } from '../cluster/relay/relay-sessions.ts'
import type { RetryBudget } from '../proxy/routing/retry-budget.ts'
import type { Router } from '../proxy/routing/router.ts'
import type { ServerConfig } from '../settings.ts'
import type { TenantQuotas } from '../base/tenants/quotas.ts'
import type { TenantDirectory } from '../base/tenants/tenant-directory.ts'
import type { NodeTunnels } from '../tunnels/rebalancing/rebalancer.ts'
import type { Tunnel } from '../tunnels/tunnel.ts'
import type {
  DownloadRoute,
  EnrollmentRoute,
  QueryRoutes,
  UpstreamPort,
} from '../tunnels/upstream-port.ts'
import type { EndpointRegistry } from '../base/upstreams/registry.ts'
import type { Database } from '../state/database/database.ts'
import type { ShareEndpoints } from '../ingress/access/share-endpoints.ts'
import type { ShareDomain } from '../ingress/hosts/share-domain.ts'
import type { UpdateReports } from './update-reports.ts'

/** The per-process services available to features. Each worker of a node has its own set. */
export interface NodeServices {
  readonly nodeId: string
  /** The number of processes on this node that serve clients. */
  readonly processCount: number
  /** The configuration at startup. Later changes arrive through the `reload` hook. */
  readonly config: ServerConfig
  readonly logger: Logger
  readonly metrics: Metrics
  readonly events: EventBus
  readonly table: ClusterTable
  readonly calls: Calls
  readonly records: RecordStore
  readonly authentication: Authentication
  readonly tls: PortTls
  readonly limits: NodeLimits
  readonly tenants: TenantDirectory
  readonly quotas: TenantQuotas
  readonly policies: EndpointPolicies
  readonly openConnections: OpenConnections
  readonly hosts: HostDirectory
  readonly accessRules: AccessRules
  readonly forwarding: Pick<ForwardingPolicy, 'forwarded'>
  readonly impliedRules: Pick<ImpliedRules, 'update'>
  readonly publicOrigins: PublicOrigins
  readonly shareDomain: ShareDomain
  readonly shares: ShareEndpoints
  readonly internalHosts: InternalHostHandler[]
  readonly registry: EndpointRegistry
  readonly router: Router
  readonly relays: RelaySessions
  readonly listenerAdvertiser: ListenerAdvertiser
  readonly retryBudget: RetryBudget
  readonly telemetry: RequestTelemetry
  readonly proxy: ProxyPort
  readonly upstream: UpstreamPort
  /** Re-runs this process's listener filters and closes the tunnels that they now reject. */
  readonly closeRejectedTunnels: () => void
}

/** Describes who can access one of the node's ports. */
export interface PortAccess {
  readonly port: 'proxy' | 'upstream' | 'admin' | 'gossip'
  /** A human-readable description, such as `every host with a token`. */
  readonly access: string
  readonly open: boolean
}

/** Looks up endpoint labels, such as `region=eu`. */
export interface EndpointLabels {
  /** Finds the endpoints with a label that matches `term`, a result of `parseSearchTerm`. */
  findByLabel(term: string): Promise<ReadonlySet<RouteKey>>
  getLabels(routeKeys: readonly RouteKey[]): Promise<ReadonlyMap<RouteKey, ReadonlySet<string>>>
}

/** The services that exist once per node, in its primary process. */
export interface PrimaryServices {
  readonly nodeOrder: NodeOrder
  /** Sets gossip keys. Usable from the `restore` hook on. */
  readonly announcer: Pick<Announcer, 'advertise'>
  readonly problems: ProblemList
  readonly certificates: CertificateList
  /** Undefined if `state_url` is not set. */
  readonly database: Database | undefined
  /**
   * Whether a network partition separates this node from live peers. If so, this node's routing
   * table is unreliable.
   */
  readonly isIsolated: () => boolean
  /** Whether the node is serving traffic without having synced the cluster's records. */
  readonly isUnsynced: () => boolean
  /** Whether the cluster may contain nodes that this node has not discovered yet. */
  readonly mayHaveUnknownNodes: () => boolean
  /** Returns the nodes that vanished without leaving, and may still be serving. */
  getLostIds(): readonly string[]
  /** Stops reporting the lost and unreachable nodes as lost, and returns their IDs. */
  forgetLostNodes(): readonly string[]
  /** The node's tunnels, across all workers. */
  readonly tunnels: NodeTunnels
  /** The effective configuration, and the source of each setting. */
  readonly configuration: {
    readonly effective: ServerConfig
    readonly loadedAtMs: number
    rows(): Iterable<SettingRow>
  }
  /** Hooks that one feature provides to other features. Available once all features are built. */
  readonly features: Pick<
    FeatureComponents,
    'endpointLabels' | 'findEnrolledOwner' | 'isEventDurable' | 'updateReports'
  >
  portAccess(): readonly PortAccess[]
  /** Drains the node without stopping it. Returns a function that cancels the drain. */
  drain(): () => void
}

/** Hooks that at most one feature may provide. See `getExclusiveHook`. */
interface ExclusiveHooks {
  /** Authenticates browsers on the admin port. Primary process only. */
  readonly adminLogin?: AdminLogin | undefined
  /** Provides the responses to ACME challenges. */
  readonly challenges?: AcmeChallenges
  /** Serves the Piko binaries on the host that agents connect to. */
  readonly downloads?: DownloadRoute
  /** Provides the labels shown in the endpoint list. Primary process only. */
  readonly endpointLabels?: EndpointLabels | undefined
  /** Names an enrolled agent that serves an endpoint, even while offline. Primary process only. */
  readonly findEnrolledOwner?: ((routeKey: RouteKey) => Promise<string | undefined>) | undefined
  /** False while an endpoint event is still being saved or replicated. Primary process only. */
  readonly isEventDurable?: ((event: PikoEvent) => boolean) | undefined
  /** Provides the update status of the cluster's devices. Primary process only. */
  readonly updateReports?: UpdateReports | undefined
  /** Answers the CLI's queries on the upstream port. */
  readonly queries?: QueryRoutes
  /** Issues and verifies agent tokens on the upstream port. */
  readonly enrollment?: EnrollmentRoute & {
    readonly verify: PortGate['verifyEnrolledAgentToken']
    readonly listKeyIds: Authentication['listEnrollmentKeyIds']
  }
}

/**
 * Returns the named hook from the only feature that provides it. Startup fails if two features
 * provide the same hook, because one of them would be silently ignored.
 */
export function getExclusiveHook<Name extends keyof ExclusiveHooks>(
  features: readonly ExclusiveHooks[],
  name: Name,
): ExclusiveHooks[Name] | undefined {
  const providers = features.filter((feature) => feature[name] !== undefined)
  assert(providers.length <= 1, `at most one feature may provide the hook ${name}`)
  return providers[0]?.[name]
}

/** Everything that a feature adds to a process, including its lifecycle hooks. */
export interface FeatureComponents extends ExclusiveHooks {
  /** Handlers for RPCs from other nodes. */
  readonly handlers?: readonly CallHandler[]
  /** The replicated record kinds that the feature reads on demand. */
  readonly recordKinds?: readonly RecordKind<object>[]
  /** Change handlers for the replicated record kinds that the feature watches. */
  readonly recordHandlers?: readonly RecordHandler[]
  /** Returns the filter to apply to an endpoint's requests and listeners. */
  readonly filterFor?: FilterProvider
  /** An authentication method that access rules can refer to. */
  readonly accessMethod?: AccessMethod | undefined
  /**
   * Handles requests for a host that the node serves itself instead of proxying. The proxy port
   * consults this handler on every request, so a disabled feature should not provide a handler.
   */
  readonly internalHost?: InternalHostHandler | undefined
  /** An observer that is notified of each completed request. */
  readonly watcher?: RequestWatcher
  /** Provides certificates for ports with `tls.acme`, in addition to those loaded from files. */
  readonly certificates?: CertificateProvider
  /** Called when a tunnel connects. Returns a function to call when the tunnel closes. */
  tunnelOpened?(tenantId: string, endpointId: string, tunnel: Tunnel): () => void
  /** Called before any port is opened. An error aborts startup. Primary process only. */
  load?(): Promise<void>
  /**
   * Called after the node has joined the cluster, to restore the feature's state from peers. The
   * node waits up to 5 s for this hook before it becomes ready. Must not reject. Primary process
   * only.
   */
  restore?(): Promise<void>
  /**
   * Called after the node has joined the cluster. Startup does not wait for this hook. Primary
   * process only.
   */
  start?(): Promise<void>
  reload?(config: ServerConfig): void
  /**
   * Called when graceful shutdown begins. The node keeps serving RPCs at least until the promise
   * resolves. Must not reject. Primary process only.
   */
  beginShutdown?(): void | Promise<void>
  /**
   * Called during shutdown, after the last request has finished and while RPCs to peers still work.
   */
  flush?(): Promise<void>
  /** Releases the feature's resources at shutdown. Primary process only. */
  close?(): void
}

/** A feature, as registered in node/features.ts. */
export interface Feature {
  readonly operations: readonly DescribedOperation[]
  /**
   * Builds the feature for one process. `primary` is undefined in a worker. Returns undefined if
   * the feature does not run in this process.
   */
  readonly build: (
    node: NodeServices,
    primary: PrimaryServices | undefined,
  ) =>
    | {
        readonly featureComponents: FeatureComponents
        readonly operations: readonly BoundOperation[]
      }
    | undefined
}

/**
 * Defines a feature. Its admin API operations receive the result of `build` as their first
 * argument.
 */
interface FeatureDefinition<Context, Primary> {
  readonly operations?: readonly Operation<Context>[]
  readonly build: (node: NodeServices, primary: Primary) => NoInfer<Context> & FeatureComponents
}

/** Defines a feature that runs in every process of a node. */
export function defineFeature<Context>({
  operations = [],
  build,
}: FeatureDefinition<Context, PrimaryServices | undefined>): Feature {
  return {
    operations,
    build: (node, primary) => {
      const components = build(node, primary)
      return {
        featureComponents: components,
        operations: operations.map(({ bind }) => bind(components)),
      }
    },
  }
}

/** Defines a feature that runs only in the primary process. */
export function definePrimaryFeature<Context>(
  definition: FeatureDefinition<Context, PrimaryServices>,
): Feature {
  const { operations, build } = defineFeature(definition as FeatureDefinition<Context, unknown>)
  return { operations, build: (node, primary) => primary && build(node, primary) }
}

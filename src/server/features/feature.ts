import type { Authentication } from '../../auth/authentication.ts'
import type { PortGate } from '../../auth/port-gate.ts'
import type { ClusterTable } from '../../cluster/cluster-table.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { SettingRow } from '../../config/describe/setting-rows.ts'
import type { Logger } from '../../log/logger.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import { assert } from '../../std/assert.ts'
import type { AdminLogin } from '../admin/admin-login.ts'
import type { DescribedOperation, BoundOperation, Operation } from '../admin/api/operation.ts'
import type { ListenerNotices } from '../balancing/listener-notices.ts'
import type { Calls, CallHandler } from '../rpc/call.ts'
import type { NodeOrder } from '../rpc/node-order.ts'
import type { CertificateList } from '../certificates/certificate-list.ts'
import type { CertificateProvider, Challenges, PortTls } from '../certificates/port-tls.ts'
import type { EventBus } from '../events/event-bus.ts'
import type { NodeLimits } from '../limits/node-limits.ts'
import type { AccessMethod, OwnHost } from '../access/access-method.ts'
import type { OpenConnections } from '../access/open-connections.ts'
import type { AccessRules } from '../access/rules/access-rules.ts'
import type { HostDirectory } from '../hosts/host-directory.ts'
import type { PublicOrigins } from '../hosts/public-origins.ts'
import type { EndpointPolicies, FilterSource } from '../access/endpoint-policy.ts'
import type { ProblemList } from '../problems/problem-list.ts'
import type { ProxyPort } from '../proxy/proxy-port.ts'
import type { RequestTelemetry, RequestWatcher } from '../proxy/request-telemetry.ts'
import type { RecordHandler, RecordKind } from '../records/record-kind.ts'
import type { RecordStore } from '../records/record-store.ts'
import type { RelaySessions } from '../relay/relay-sessions.ts'
import type { RetryAllowance } from '../routing/retry-budget.ts'
import type { Router } from '../routing/router.ts'
import type { ServerConfig } from '../settings.ts'
import type { TenantQuotas } from '../tenants/quotas.ts'
import type { TenantDirectory } from '../tenants/tenant-directory.ts'
import type { NodeTunnels } from '../tunnels/rebalancer.ts'
import type { Tunnel } from '../tunnels/tunnel.ts'
import type { DownloadRoute, EnrollmentRoute, UpstreamPort } from '../tunnels/upstream-port.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import type { Database } from '../database/database.ts'

/** The parts of a process that features use. Each worker of a node has its own. */
export interface NodeServices {
  readonly nodeId: string
  /** How many processes of the node serve clients. */
  readonly processCount: number
  /** As it was at the start; `reload` brings changes. */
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
  readonly publicOrigins: PublicOrigins
  readonly ownHosts: OwnHost[]
  readonly registry: EndpointRegistry
  readonly router: Router
  readonly relays: RelaySessions
  readonly notices: ListenerNotices
  readonly retryAllowance: RetryAllowance
  readonly telemetry: RequestTelemetry
  readonly proxy: ProxyPort
  readonly upstream: UpstreamPort
  /** Ends the tunnels whose listeners a filter of this process would refuse now. */
  readonly endRefusedTunnels: () => void
}

/** Who may use a port of the node. */
export interface PortAccess {
  readonly port: 'proxy' | 'upstream' | 'admin' | 'gossip'
  /** In words: `every host with a token`. */
  readonly access: string
  readonly open: boolean
}

/** The labels of endpoints, as `region=eu`. */
export interface EndpointLabels {
  /** The endpoints with a label that contains `part`, which is in small letters. */
  withLabel(part: string): Promise<ReadonlySet<RouteKey>>
  of(routeKeys: readonly RouteKey[]): Promise<ReadonlyMap<RouteKey, ReadonlySet<string>>>
}

/** The parts that a node has once, in its primary process. */
export interface PrimaryServices {
  readonly order: NodeOrder
  readonly problems: ProblemList
  readonly certificates: CertificateList
  /** Undefined without `state_url`. */
  readonly database: Database | undefined
  /** Whether the node hears no other node although they live: its routing table is wrong. */
  readonly isIsolated: () => boolean
  /** Whether the node serves although it has not received the records of the cluster. */
  readonly isUnsynced: () => boolean
  /** Whether the node has reason to think that there are nodes which it has never heard. */
  readonly mayMissNodes: () => boolean
  /** The tunnels of all workers. */
  readonly tunnels: NodeTunnels
  /** The values with which the node works, and each setting with its source. */
  readonly configuration: {
    readonly inForce: ServerConfig
    readonly loadedAtMs: number
    rows(): Iterable<SettingRow>
  }
  /** What one feature offers the others. It is there once all are built. */
  readonly features: Pick<FeatureParts, 'endpointLabels'>
  portAccess(): readonly PortAccess[]
  /** Takes the node out of traffic while it runs. The returned call takes it back. */
  drain(): () => void
}

/** The hooks that one feature at most may provide: see `soleHook`. */
interface SoleHooks {
  /** Admits browsers to the admin port. Primary process only. */
  readonly adminLogin?: AdminLogin | undefined
  /** The responses to an authority. */
  readonly challenges?: Challenges
  /** Hands out the program at the host of agents. */
  readonly downloads?: DownloadRoute
  /** The labels of endpoints, for their list. Primary process only. */
  readonly endpointLabels?: EndpointLabels | undefined
  /** Gives tokens to agents at the upstream port, and verifies them there. */
  readonly enrollment?: EnrollmentRoute & { readonly verify: PortGate['verifyEnrolled'] }
}

/** The hook of the feature that provides it. A second one fails the start: one would be ignored. */
export function soleHook<Name extends keyof SoleHooks>(
  features: readonly SoleHooks[],
  name: Name,
): SoleHooks[Name] | undefined {
  const providers = features.filter((feature) => feature[name] !== undefined)
  assert(providers.length <= 1, `one feature provides ${name}`)
  return providers[0]?.[name]
}

/** Everything that a feature adds to a process, and the steps of its life. */
export interface FeatureParts extends SoleHooks {
  /** Respond to calls of other nodes. */
  readonly handlers?: readonly CallHandler[]
  /** Kinds of shared records that the feature reads when it needs them. */
  readonly recordKinds?: readonly RecordKind<object>[]
  /** Kinds of shared records whose changes the feature has to hear of. */
  readonly recordHandlers?: readonly RecordHandler[]
  /** The filter for the requests and listeners of an endpoint. */
  readonly filterFor?: FilterSource
  /** A way to be admitted that rules can name. */
  readonly accessMethod?: AccessMethod | undefined
  /** Each request of the proxy port passes it, so a feature that is off has none. */
  readonly ownHost?: OwnHost | undefined
  /** Hears of requests that are over. */
  readonly watcher?: RequestWatcher
  /** Certificates of the ports with `tls.acme`, beside those of their files. */
  readonly certificates?: CertificateProvider
  /** A tunnel is connected. The returned call ends it. */
  tunnelOpened?(tenantId: string, endpointId: string, tunnel: Tunnel): () => void
  /** Before any port opens; an error ends the start. Primary process only. */
  load?(): Promise<void>
  /**
   * The node has joined the cluster: fetches what other nodes hold for it. The node waits for this
   * before it is ready, 5 s at most. Must not reject. Primary process only.
   */
  restore?(): Promise<void>
  /** The node has joined the cluster, and does not wait for this. Primary process only. */
  start?(): Promise<void>
  reload?(config: ServerConfig): void
  /**
   * The node was told to stop. It answers calls at least until this has resolved. Must not reject.
   * Primary process only.
   */
  leave?(): void | Promise<void>
  /** The last requests are over, and other nodes can still be called. */
  flush?(): Promise<void>
  /** Primary process only. */
  close?(): void
}

/** A feature of a node, as the list in node/features.ts has it. */
export interface Feature {
  readonly operations: readonly DescribedOperation[]
  /** `primary` is undefined in a worker. Undefined: the process has no part of the feature. */
  readonly build: (
    node: NodeServices,
    primary: PrimaryServices | undefined,
  ) => { readonly parts: FeatureParts; readonly operations: readonly BoundOperation[] } | undefined
}

/** The operations get what `build` returns as their first argument. */
interface Definition<Source, Primary> {
  readonly operations?: readonly Operation<Source>[]
  readonly build: (node: NodeServices, primary: Primary) => NoInfer<Source> & FeatureParts
}

/** A feature with a part in every process of a node. */
export function defineFeature<Source>({
  operations = [],
  build,
}: Definition<Source, PrimaryServices | undefined>): Feature {
  return {
    operations,
    build: (node, primary) => {
      const parts = build(node, primary)
      return { parts, operations: operations.map(({ bind }) => bind(parts)) }
    },
  }
}

/** A feature of which workers have no part. */
export function definePrimaryFeature<Source>(
  definition: Definition<Source, PrimaryServices>,
): Feature {
  const { operations, build } = defineFeature(definition as Definition<Source, unknown>)
  return { operations, build: (node, primary) => primary && build(node, primary) }
}

import { randomBytes, randomInt } from 'node:crypto'
import type { Socket } from 'node:net'
import { Authentication } from '#io/auth/authentication.ts'
import type { Logger } from '#io/log/logger.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { MuxSharedState } from '#io/mux/mux-connection.ts'
import { YoungGenerationGc } from '#io/net/loop/young-generation-gc.ts'
import type { NodeCallsOptions } from '../cluster/rpc/node-calls.ts'
import { PortTls } from '../ingress/certificates/port-tls.ts'
import { EventBus } from '../base/events/event-bus.ts'
import { type ProcessHooks, NodeLimits } from '../ingress/limits/node-limits.ts'
import type { OtherWorkers } from '../cluster/relay/relay-sessions.ts'
import type { ServerConfig } from '../settings.ts'
import { TenantQuotas } from '../base/tenants/quotas.ts'
import { TenantDirectory } from '../base/tenants/tenant-directory.ts'
import { NodeTracing } from './node-tracing.ts'
import { WebPageGuard } from './web-page-guard.ts'

/** Gives this process access to the other processes of a node with workers (node/workers). */
export interface NodeProcesses
  extends ProcessHooks, Pick<OtherWorkers, 'forwardCall' | 'callWorkers'> {
  /** Number of processes that serve traffic. Undefined if this is the only one. */
  readonly count?: number
  /** The TLS session ticket secret, which the primary process passes to its workers. */
  readonly ticketSecret?: string
  /** Connects to another worker. Returns undefined if the address belongs to another node. */
  readonly dialWorker?: ((address: string) => Socket | undefined) | undefined
  /** Handles RPCs that a worker sends to its own node. */
  readonly callPrimary?: NodeCallsOptions['runLocal']
}

/** The base components of a process, shared by all ports. They depend only on the configuration. */
export class CoreServices {
  readonly config: ServerConfig
  readonly logger: Logger
  readonly nodeId: string
  readonly processCount: number
  readonly ticketSecret: string
  readonly events: EventBus
  readonly metrics: Metrics
  readonly authentication: Authentication
  readonly tls: PortTls
  readonly webPageGuard: WebPageGuard
  readonly tenants: TenantDirectory
  readonly quotas: TenantQuotas
  readonly limits: NodeLimits
  readonly tracing: NodeTracing | undefined
  protected readonly processes: NodeProcesses
  protected readonly youngGc = YoungGenerationGc.enable()
  protected readonly runtime = new MuxSharedState(this.youngGc)

  constructor(config: ServerConfig, logger: Logger, processes: NodeProcesses) {
    const { proxy, upstream, admin, cluster } = config
    const nodeId = cluster.nodeId || cluster.nodeIdPrefix + randomNodeId()
    const metrics = new Metrics().withProcessMetrics().withLog(logger)
    // Share TLS session ticket keys across nodes only if every TLS port has a private key file to
    // mix into the ticket keys. Otherwise the cluster secret alone would be enough to decrypt and
    // forge session tickets.
    const hasKeyFiles = [proxy, upstream, admin].every(({ tls }) => !tls.acme || tls.cert !== '')
    const sharesTlsTickets = cluster.secret.isSet && hasKeyFiles
    const ticketSecret =
      processes.ticketSecret ??
      (sharesTlsTickets ? cluster.secret.reveal() : randomBytes(32).toString('hex'))
    this.config = config
    this.logger = logger
    this.processes = processes
    this.nodeId = nodeId
    this.processCount = processes.count ?? 1
    this.metrics = metrics
    this.ticketSecret = ticketSecret
    this.events = new EventBus(nodeId)
    this.authentication = new Authentication({
      proxy: proxy.auth,
      upstream: upstream.auth,
      admin: admin.auth,
      tenants: upstream.tenants,
      replicatesTenants: cluster.secret.isSet,
      logger: logger.child('auth'),
      metrics,
    })
    this.tls = new PortTls(config, { logger: logger.child('tls'), metrics, ticketSecret })
    this.webPageGuard = new WebPageGuard(config, this.authentication.refusals)
    this.tenants = new TenantDirectory(upstream.tenants, upstream.tenantNamespaces)
    this.quotas = TenantQuotas.withMetrics(upstream.tenants, metrics, processes.count)
    this.limits = new NodeLimits(config, {
      metrics,
      youngGc: this.youngGc,
      logger: logger.child('limits'),
      processes,
      onLimitExceeded: (limit, data) =>
        this.events.emit({ type: 'limit.exceeded', subject: limit, data }),
    })
    this.tracing = NodeTracing.fromConfig(config, {
      nodeId,
      metrics,
      logger: logger.child('tracing'),
    })
  }
}

const ID_CHARACTERS = 'abcdefghijklmnopqrstuvwxyz0123456789'
const ID_LENGTH = 7

/** Generates an id for a node that has none configured. */
function randomNodeId(): string {
  return Array.from(
    { length: ID_LENGTH },
    () => ID_CHARACTERS[randomInt(ID_CHARACTERS.length)] as string,
  ).join('')
}

import { randomBytes, randomInt } from 'node:crypto'
import type { Socket } from 'node:net'
import { Authentication } from '../../auth/authentication.ts'
import type { Logger } from '../../log/logger.ts'
import { Metrics } from '../../metrics/metrics.ts'
import { MuxShared } from '../../mux/mux-connection.ts'
import { YoungGenerationGc } from '../../net/loop/young-generation-gc.ts'
import { EventBus } from '../events/event-bus.ts'
import { NodeLimits, type OtherProcesses } from '../limits/node-limits.ts'
import { PortTls } from '../certificates/port-tls.ts'
import type { OtherWorkers } from '../relay/relay-sessions.ts'
import type { ServerConfig } from '../settings.ts'
import { TenantQuotas } from '../tenants/quotas.ts'
import { TenantDirectory } from '../tenants/tenant-directory.ts'
import { NodeTracing } from './node-tracing.ts'
import { UsageMeter } from '../features/usage/usage-meter.ts'
import { WebPageGuard } from './web-page-guard.ts'

/** The parts that every port of the node shares. */
export type Foundation = ReturnType<typeof buildFoundation>

/** The other processes of a node with workers, for the parts of this one (server/workers). */
export interface NodeProcesses extends OtherProcesses, Pick<OtherWorkers, 'forwardCall' | 'merge'> {
  /** How many processes serve, if not this one alone. */
  readonly count?: number
  /** The primary process's secret for TLS session tickets. */
  readonly ticketSecret?: string
  /** A connection to another worker; undefined for the address of another node. */
  readonly dialWorker?: ((address: string) => Socket | undefined) | undefined
}

/** Builds the lowest parts of a node: they depend on the configuration alone. */
export function buildFoundation(
  config: ServerConfig,
  logger: Logger,
  processes: NodeProcesses = {},
) {
  const { proxy, upstream, admin, cluster } = config
  const metrics = new Metrics().withProcessMetrics().withLog(logger)
  const authentication = new Authentication({
    proxy: proxy.auth,
    upstream: upstream.auth,
    admin: admin.auth,
    tenants: upstream.tenants,
    learnsTenants: config.cluster.secret.isSet,
    logger: logger.child('auth'),
    metrics,
  })
  const youngGc = YoungGenerationGc.collected()
  const nodeId = cluster.nodeId || cluster.nodeIdPrefix + randomNodeId()
  const events = new EventBus(nodeId)
  const ticketSecret =
    processes.ticketSecret ??
    (cluster.secret.isSet ? cluster.secret.reveal() : randomBytes(32).toString('hex'))
  return {
    config,
    logger,
    processes,
    nodeId,
    events,
    metrics,
    ticketSecret,
    tls: new PortTls(config, { logger: logger.child('tls'), metrics, ticketSecret }),
    authentication,
    webPages: new WebPageGuard(config, authentication.refusals),
    tenants: new TenantDirectory(upstream.tenants),
    quotas: TenantQuotas.measured(upstream.tenants, metrics, processes.count),
    usageMeter: new UsageMeter(),
    tenantNamespaces: upstream.tenantNamespaces ?? true,
    youngGc,
    runtime: new MuxShared(youngGc),
    limits: new NodeLimits(config, {
      metrics,
      youngGc,
      logger: logger.child('limits'),
      processes,
      report: (limit, data) => events.emit({ type: 'limit.exceeded', subject: limit, data }),
    }),
    tracing: NodeTracing.configured(config, { nodeId, metrics, logger: logger.child('tracing') }),
  }
}

const ID_CHARACTERS = 'abcdefghijklmnopqrstuvwxyz0123456789'
const ID_LENGTH = 7

/** The id of a node that was given none. */
function randomNodeId(): string {
  return Array.from(
    { length: ID_LENGTH },
    () => ID_CHARACTERS[randomInt(ID_CHARACTERS.length)] as string,
  ).join('')
}

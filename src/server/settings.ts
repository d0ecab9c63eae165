import { validateAcme, acmeSection } from './features/acme/settings.ts'
import {
  validateDownloads,
  downloadsSection,
  getDownloadWarnings,
} from './features/releases/downloads/settings.ts'
import { eventsSection } from './features/event-feed/settings.ts'
import { sharingSection } from './features/sharing/settings.ts'
import { clusterSection } from './cluster/membership/settings.ts'
import { duration, flag } from '#io/config/schema/number-fields.ts'
import { section, type ConfigOf } from '#io/config/schema/section.ts'
import { logSection } from '#io/log/settings.ts'
import { streamSection } from '#io/mux/settings.ts'
import { getCollectorFileWarnings } from '#io/tracing/collector-tls.ts'
import { serverTracingSection } from '#io/tracing/settings.ts'
import { adminSection } from './admin/settings.ts'
import { limitsSection } from './ingress/limits/settings.ts'
import {
  validateStateDir,
  stateFields,
  validateStateUrlFiles,
  stateUrlWarnings,
} from './state/database/settings.ts'
import { validateClusterJoin, ruleWarnings, findPortConflicts } from './node/port-exposure.ts'
import { getDefaultGossipAddress, validateDefaultGossipAddress } from './node/gossip-default.ts'
import { findUnknownTenants } from './ingress/hosts/host-settings.ts'
import { findAmbiguousRangeSettings } from './ingress/access/ambiguous-range-warnings.ts'
import { RuleProblems } from './ingress/access/rules/rule-problems.ts'
import { findUnusableTenantRules } from './ingress/access/rules/rule-warnings.ts'
import { validateSharedOrigins } from './ingress/access/public-neighbour.ts'
import { isAuthEnabled } from '#io/auth/settings.ts'
import { validateLogins } from './ingress/access/login-settings.ts'
import { proxySection } from './proxy/settings.ts'
import { validateTcpPorts } from './proxy/tcp-port-settings.ts'
import { webhookItems } from './features/webhooks/settings.ts'
import { upstreamSection } from './tunnels/settings.ts'
import { validateAgentHost } from './tunnels/agent-host.ts'
import { workerCountField } from '#io/workers/worker-count.ts'
import { getSameSiteWarning, validateShareDomain } from './ingress/hosts/share-domain-checks.ts'

const shutdownSection = section(
  {
    delayMs: duration({
      default: '10s',
      reload: true,
      help:
        'How long a node keeps serving after a shutdown signal, while failing its readiness ' +
        'check. This gives load balancers time to stop sending traffic before the ports ' +
        'close. The delay is capped at half the grace period. It is skipped if no other node ' +
        'is running. It is also skipped if the node has had no connections, not even health ' +
        'checks, for this long.',
    }),
  },
  { help: 'Graceful shutdown settings.' },
)

const usageSection = section(
  {
    disable: flag({
      deprecated: 'Piko sends no usage reports, so this setting has no effect',
      help: 'Accepted for compatibility with the Go Piko before v0.9.0.',
    }),
  },
  { help: "The Go Piko's anonymous usage reporting." },
)

/** All settings of `piko server`. */
export const serverConfig = section(
  {
    cluster: clusterSection,
    proxy: proxySection,
    upstream: upstreamSection,
    admin: adminSection,
    acme: acmeSection,
    downloads: downloadsSection,
    sharing: sharingSection,
    limits: limitsSection,
    events: eventsSection,
    webhooks: webhookItems,
    log: logSection,
    tracing: serverTracingSection,
    stream: section(streamSection.fields, { ...streamSection.options, reload: 'workers' }),
    workers: workerCountField({
      default: 1,
      help:
        'Number of worker processes that serve clients and agents. Each uses one CPU core. ' +
        'If set to 1, the main process serves traffic itself. The value auto starts one ' +
        "worker per core, within the container's CPU and memory limits.",
    }),
    ...stateFields,
    shutdown: shutdownSection,
    usage: usageSection,
    gracePeriodMs: duration({
      basic: true,
      default: '1m',
      required: true,
      reload: true,
      help:
        'How long in-flight requests may take to finish at shutdown, including shutdown.delay. ' +
        'If set, a single node also waits for idle connections.',
    }),
  },
  {
    defaults: (config) => ({ cluster: { gossip: { bindAddr: getDefaultGossipAddress(config) } } }),
    checkFiles: ({ stateDir, stateUrl }) => [
      ...validateStateDir(stateDir),
      ...validateStateUrlFiles(stateUrl),
    ],
    getFileWarnings: ({ tracing }, { env }) => getCollectorFileWarnings(tracing, env),
    *getWarning(config, { skipFiles }) {
      const { proxy, upstream } = config
      yield* stateUrlWarnings(config.stateUrl)
      if (!skipFiles) yield* getDownloadWarnings(config.downloads)
      if (config.sharing.enabled && !isAuthEnabled(upstream.auth))
        yield { at: 'sharing', text: 'nobody has an account, because upstream.auth has no keys' }
      const sameSiteWarning = getSameSiteWarning(config)
      if (sameSiteWarning !== undefined) yield { at: 'sharing', text: sameSiteWarning }
      yield* findAmbiguousRangeSettings(config)
      yield* findUnusableTenantRules(proxy.access, upstream.tenantNamespaces)
      for (const warning of ruleWarnings(config, upstream.tenants)) {
        yield { at: 'proxy', text: `access: ${warning}` }
      }
      const finder = new RuleProblems(proxy.access, config, (rule) => proxy.access.indexOf(rule))
      const ports = proxy.tcpPorts.map(({ bindAddr, endpoint, tenant, networks }) => ({
        number: bindAddr.port,
        port: { endpointId: endpoint, tenantId: tenant, networks },
      }))
      for (const problem of [...finder.findStrippedPaths(), ...finder.findBypassedPorts(ports)]) {
        yield { at: 'proxy', text: `access: ${problem.text}; ${problem.remedy}` }
      }
    },
    *check(config, isPresent) {
      yield* findPortConflicts(config)
      yield* validateAgentHost(config)
      yield* validateClusterJoin(config)
      if (!isPresent('cluster.gossip.bind_addr')) yield* validateDefaultGossipAddress(config)
      yield* validateLogins(config)
      yield* validateShareDomain(config)
      yield* validateAcme(config)
      yield* validateDownloads(config)
      yield* validateTcpPorts(config.proxy, config.upstream.tenants)
      yield* findUnknownTenants(config.proxy.hosts, config.upstream.tenants)
      yield* validateSharedOrigins(config.proxy, {
        isOpen: !isAuthEnabled(config.proxy.auth),
        hasNamespaces: config.upstream.tenantNamespaces !== false,
      })
    },
  },
)

export type ServerConfig = ConfigOf<typeof serverConfig>

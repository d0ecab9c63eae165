import { duration, flag, integer } from '#io/config/schema/number-fields.ts'
import { items, section } from '#io/config/schema/section.ts'
import type { ConfigOf } from '#io/config/schema/section.ts'
import { DEFAULT_TUNNELS } from '#sdk/tunnels/tunnel-group.ts'
import { validateMaxAge } from '#sdk/tunnels/tunnel-rotation.ts'
import { address, text, url } from '#io/config/schema/text-fields.ts'
import type { connectionLogSection } from '#io/log/access-log-settings.ts'
import { logSection } from '#io/log/settings.ts'
import { connectFields, validateEndpointIdLengths } from '#io/net/connect-settings.ts'
import { streamSection } from '#io/mux/settings.ts'
import { getCollectorFileWarnings } from '#io/tracing/collector-tls.ts'
import { agentTracingSection } from '#io/tracing/settings.ts'
import { workerCountField } from '#io/workers/worker-count.ts'
import {
  validateEnrollment,
  joinKeyFields,
  checkEnrollmentFiles,
  STATE_DIR_HELP,
} from './enrollment-settings.ts'
import {
  listenerFields,
  listenerSection,
  networkListenerFields,
  tcpListenerFields,
} from './listener-settings.ts'
import {
  allowLimitFile,
  checkAllowLimitFile,
  getAllowLimitWarnings,
} from './network/allow-limit-settings.ts'

export const NO_LISTENERS_ERROR = { code: 'no-listeners', text: 'no listeners configured' }

const MISSING_ALLOW_ERROR =
  'missing "allow": a network listener requires a list of allowed targets, such as ' +
  '10.0.0.0/24:5432'

const connectSection = section(
  {
    url: url({
      basic: true,
      variable: 'PIKO_URL',
      default: 'http://localhost:8001',
      required: true,
      help: 'URL of a Piko node’s upstream port, or of the load balancer in front of the nodes.',
    }),
    ...connectFields('The agent retries indefinitely.'),
    ...joinKeyFields(false),
    tenantId: text({
      ifEmpty: 'harmless',
      basic: true,
      help: 'Tenant to register the endpoints for.',
    }),
    name: text({
      ifEmpty: 'harmless',
      help:
        'Name of this agent in the API, dashboard, events and node logs. At most 128 ' +
        'characters are sent. An agent enrolls under this name and stores it in state_dir. ' +
        'Defaults to the host name.',
    }),
    retryRefused: flag({
      help:
        'Whether to retry listeners that the server refuses, with a backoff of up to 40 ' +
        'minutes. Otherwise the agent exits once all listeners are refused. Set it under a ' +
        'service manager, to avoid a restart loop. piko install sets it.',
    }),
    tunnels: integer({
      default: DEFAULT_TUNNELS,
      aliases: ['connections'],
      min: 1,
      max: 16,
      help:
        'Number of tunnels per listener. Each tunnel connects to a different node, so the ' +
        'endpoint stays reachable when a node fails. Capped at the number of nodes in the ' +
        'cluster. If the server does not report its node ID (the Go implementation of Piko ' +
        'does not), only one tunnel is opened.',
    }),
    keepAliveMs: duration({
      default: '5s',
      min: '5s',
      max: '1h',
      help:
        'Interval between pings on a tunnel that has no requests or connections. Raise it on ' +
        'metered links, but keep it below the idle timeout of any load balancer or NAT on the ' +
        'way. Noticing that an idle tunnel is lost can take this long, plus 10s.',
    }),
    maxAgeMs: duration({
      help:
        'Age at which a load balancer or proxy closes connections, from 1s to 7d. The agent ' +
        'replaces each tunnel at 40 to 65% of this age, and lets requests on the old tunnel ' +
        'finish. 0 never replaces a tunnel.',
    }),
  },
  {
    help: 'How the agent connects to Piko.',
    *check({ maxAgeMs }) {
      const error = validateMaxAge(maxAgeMs)
      if (error !== undefined) yield `max_age ${error}`
    },
  },
)

/** Settings shared by all agent commands. */
const commonFields = {
  connect: connectSection,
  stateDir: text({ ifEmpty: 'harmless', help: STATE_DIR_HELP }),
  server: section(
    {
      enabled: flag({ basic: true, help: 'Whether to serve metrics and health checks.' }),
      bindAddr: address({
        ifEmpty: 'deliberate',
        default: ':5000',
        help:
          'Address to serve /metrics, /health and /ready on. /ready returns 200 when every ' +
          'listener has a tunnel, and 503 otherwise.',
      }),
      ui: flag({
        default: true,
        help:
          'Whether to serve a status page at /ui/ that shows the tunnels and the last 100 ' +
          'requests with their bodies, and can replay them. The page is served only if bind_addr ' +
          "is a loopback address. On Linux, it admits only the agent's user and root. " +
          'On other systems, its URL contains a secret, and is logged at startup.',
      }),
    },
    { help: 'The agent’s port for Prometheus and health checks.' },
  ),
  log: logSection,
  stream: streamSection,
  workers: workerCountField({
    default: 1,
    help:
      'Number of processes that handle requests, each with its own tunnels. Raise it when ' +
      'traffic exceeds one core. auto: one per core, within the container’s limits.',
  }),
  gracePeriodMs: duration({
    default: '1m',
    required: true,
    reload: true,
    help:
      'How long in-flight requests may take to finish when the agent shuts down. If set, ' +
      'idle connections are waited for too.',
  }),
}

/** `piko agent start`: all settings, with listeners from YAML. */
export const agentConfig = section(
  {
    listeners: items(listenerSection, {
      ifEmpty: 'harmless',
      help: 'Endpoints to register and the services behind them.',
      itemName: { noun: 'listener', by: 'endpoint_id' },
      reload: true,
    }),
    allowLimitFile,
    tracing: agentTracingSection,
    ...commonFields,
  },
  {
    *check({ listeners, connect, stateDir }) {
      yield* validateEnrollment({ connect, stateDir })
      yield* validateEndpointIdLengths('listeners', listeners, connect.tenantId)
      if (listeners.length === 0) yield NO_LISTENERS_ERROR
    },
    *checkFiles(config) {
      yield* checkEnrollmentFiles(config)
      yield* checkAllowLimitFile(config.allowLimitFile)
    },
    *getFileWarnings(config, context) {
      yield* getAllowLimitWarnings(config.allowLimitFile, context)
      yield* getCollectorFileWarnings(config.tracing, context.env)
    },
  },
)

/** `piko agent http`: one listener, given as arguments and configured with flags. */
export const agentHttpConfig = section(
  {
    ...listenerFields,
    tracing: agentTracingSection,
    ...commonFields,
  },
  { check: validateEnrollment },
)

/** `piko agent tcp` and `piko agent tls`: one TCP listener, configured with flags. */
export const agentTcpConfig = section(
  { ...tcpListenerFields, ...commonFields },
  { check: validateEnrollment },
)

const { url: urlField, tls: tlsSection, proxyUrl, proxyUrlFile } = connectSection.fields

/** `piko enroll`: the subset of agent settings needed to enroll. */
export const enrollConfig = section(
  {
    connect: section(
      {
        url: urlField,
        name: text({
          ifEmpty: 'harmless',
          basic: true,
          help:
            'Name to enroll under. Defaults to the name stored in state_dir, or else the ' +
            'host name.',
        }),
        ...joinKeyFields(true),
        timeoutMs: connectFields('The command does not retry.').timeoutMs,
        proxyUrl,
        proxyUrlFile,
        tls: tlsSection,
      },
      { help: 'How the command connects to Piko.' },
    ),
    stateDir: text({ basic: true, required: true, help: STATE_DIR_HELP }),
  },
  { check: validateEnrollment },
)

/** `piko agent network`: one network listener. */
export const agentNetworkConfig = section(
  { ...networkListenerFields, allowLimitFile, ...commonFields },
  {
    *check(config) {
      yield* validateEnrollment(config)
      if (config.allow.length === 0) yield { at: 'allow', text: MISSING_ALLOW_ERROR }
    },
  },
)

type AgentFile = ConfigOf<typeof agentConfig>
type FileListener = AgentFile['listeners'][number]

export type HttpListenerConfig = Omit<
  FileListener,
  'proxyProtocol' | 'servesHttp' | 'allow' | 'withholdAllow'
> & {
  readonly protocol: 'http'
}
export type TcpListenerConfig = Pick<
  FileListener,
  | 'endpointId'
  | 'addr'
  | 'allow'
  | 'withholdAllow'
  | 'hosts'
  | 'timeoutMs'
  | 'affinity'
  | 'weight'
  | 'priority'
  | 'labels'
  | 'proxyProtocol'
  | 'servesHttp'
> & {
  readonly protocol: 'tcp' | 'tls' | 'network'
  readonly accessLog: ConfigOf<typeof connectionLogSection>
}
export type ListenerConfig = HttpListenerConfig | TcpListenerConfig
export type AgentConfig = Omit<AgentFile, 'listeners' | 'tracing' | 'allowLimitFile'> & {
  /** Undefined for commands that run no network listeners. */
  readonly allowLimitFile?: string
  readonly listeners: readonly ListenerConfig[]
  /** Tracing settings. Undefined for commands that run no HTTP listeners. */
  readonly tracing?: AgentFile['tracing']
}
export type AgentHttpConfig = ConfigOf<typeof agentHttpConfig>
export type AgentTcpConfig = ConfigOf<typeof agentTcpConfig>
export type AgentNetworkConfig = ConfigOf<typeof agentNetworkConfig>

/** An endpoint and the address of its service. */
export interface Service {
  readonly endpointId: string
  readonly addr: string
}

/** Converts `piko agent http` settings to an agent configuration with one listener per service. */
export function fromHttpConfig(config: AgentHttpConfig, services: readonly Service[]): AgentConfig {
  const { hosts, affinity, weight, priority, labels, ...otherSettings } = config
  const { timeoutMs, accessLog, httpClient, tls, password, passwordFile, ...rest } = otherSettings
  const { hostHeader, requestHeaders, responseHeaders, health, ...commonSettings } = rest
  const serviceSettings = { hostHeader, requestHeaders, responseHeaders, health }
  const balancingSettings = { affinity, weight, priority, labels }
  const sharedSettings = {
    hosts,
    ...balancingSettings,
    timeoutMs,
    accessLog,
    httpClient,
    tls,
    password,
    passwordFile,
    ...serviceSettings,
  }
  const listeners = services.map(
    (service) => ({ ...service, protocol: 'http', ...sharedSettings }) as const,
  )
  return { ...commonSettings, listeners }
}

/** Converts `piko agent tcp` or `piko agent tls` settings to a one-listener agent configuration. */
export function fromTcpConfig(
  config: AgentTcpConfig,
  service: Service,
  protocol: TcpListenerConfig['protocol'] = 'tcp',
): AgentConfig {
  const { hosts, affinity, weight, priority, labels, ...otherSettings } = config
  const { timeoutMs, accessLog, proxyProtocol, servesHttp, ...commonSettings } = otherSettings
  const balancingSettings = { affinity, weight, priority, labels }
  const sharedSettings = {
    hosts,
    ...balancingSettings,
    timeoutMs,
    accessLog,
    proxyProtocol,
    servesHttp,
  }
  return {
    ...commonSettings,
    listeners: [{ ...service, protocol, allow: [], withholdAllow: false, ...sharedSettings }],
  }
}

/** Converts `piko agent network` settings to a one-listener agent configuration. */
export function fromNetworkConfig(config: AgentNetworkConfig, endpointId: string): AgentConfig {
  const { allow, withholdAllow, timeoutMs, accessLog, ...otherSettings } = config
  const { affinity, weight, priority, labels, ...commonSettings } = otherSettings
  const listenerSettings = {
    allow,
    withholdAllow,
    timeoutMs,
    accessLog,
    affinity,
    weight,
    priority,
    labels,
  }
  const unusedSettings = { addr: '', hosts: [], proxyProtocol: 'none', servesHttp: false } as const
  return {
    ...commonSettings,
    listeners: [{ endpointId, protocol: 'network', ...listenerSettings, ...unusedSettings }],
  }
}

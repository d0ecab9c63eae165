import { duration, flag, integer } from '../config/schema/number-fields.ts'
import { items, section } from '../config/schema/section.ts'
import type { ConfigOf } from '../config/schema/section.ts'
import { DEFAULT_TUNNELS } from '../sdk/tunnels/tunnel-group.ts'
import { address, text, url } from '../config/schema/text-fields.ts'
import type { connectionLogSection } from '../log/access-log-settings.ts'
import { logSection } from '../log/settings.ts'
import { connectFields, longEndpointIds } from '../net/connect-settings.ts'
import { streamSection } from '../mux/settings.ts'
import { agentTracingSection } from '../tracing/settings.ts'
import { workerCountField } from '../workers/worker-count.ts'
import {
  enrollmentMistakes,
  joinKeyFields,
  missingJoinKey,
  STATE_DIR_HELP,
} from './enrollment-settings.ts'
import {
  listenerFields,
  listenerSection,
  networkListenerFields,
  tcpListenerFields,
} from './listener-settings.ts'

export const NO_LISTENERS = 'no listeners configured'

const MISSING_ALLOW =
  'missing allow: a network needs the targets that it permits, such as 10.0.0.0/24:5432'

const connectSection = section(
  {
    url: url({
      basic: true,
      variable: 'PIKO_URL',
      default: 'http://localhost:8001',
      required: true,
      help: 'Upstream port of a Piko node, or of the load balancer in front of the nodes.',
    }),
    ...connectFields('The agent retries without end.'),
    ...joinKeyFields(false),
    tenantId: text({
      ifEmpty: 'harmless',
      basic: true,
      help: 'Tenant to register the endpoints for.',
    }),
    name: text({
      ifEmpty: 'harmless',
      help:
        'Name of this agent in the API, the dashboard, events and the logs of nodes; at most 128 ' +
        'characters are sent. An agent that enrolls does so under this name, and keeps it in ' +
        'state_dir. By default the name of the host.',
    }),
    tunnels: integer({
      default: DEFAULT_TUNNELS,
      aliases: ['connections'],
      min: 1,
      max: 16,
      help:
        'How many tunnels each listener holds, each to a different node, so that the endpoint ' +
        'stays reachable when a node fails. At most as many as the cluster has nodes; one if the ' +
        'server does not name its node, like the Go Piko.',
    }),
  },
  { help: 'How the agent connects to Piko.' },
)

/** The settings that all commands of the agent have in common. */
const programFields = {
  connect: connectSection,
  stateDir: text({ ifEmpty: 'harmless', help: STATE_DIR_HELP }),
  server: section(
    {
      enabled: flag({ basic: true, help: 'Whether to serve metrics and health.' }),
      bindAddr: address({
        ifEmpty: 'deliberate',
        default: ':5000',
        help:
          'Address of /metrics, /health and /ready. /ready responds 200 when every listener has ' +
          'a tunnel, else 503.',
      }),
      ui: flag({
        default: true,
        help:
          'Whether the port has a page, at /ui/, with the tunnels and the last 100 requests, and ' +
          'can send these again. Only if bind_addr is a loopback address: it is for this machine.',
      }),
    },
    { help: 'The agent’s port for Prometheus and health checks.' },
  ),
  log: logSection,
  stream: streamSection,
  workers: workerCountField({
    default: 1,
    help:
      'Processes that carry requests, each with tunnels of its own, for more traffic than one ' +
      'core can carry. auto: one for each core, within the limits of the container.',
  }),
  gracePeriodMs: duration({
    default: '1m',
    required: true,
    reload: true,
    help: 'How long requests in flight may take to finish when the agent shuts down.',
  }),
}

/** `piko agent start`: all settings, with listeners from YAML. */
export const agentConfig = section(
  {
    listeners: items(listenerSection, {
      ifEmpty: 'harmless',
      help: 'Endpoints to register and the services behind them.',
      called: { noun: 'listener', by: 'endpoint_id' },
      reload: true,
    }),
    tracing: agentTracingSection,
    ...programFields,
  },
  {
    *check({ listeners, connect, stateDir }) {
      yield* enrollmentMistakes({ connect, stateDir })
      yield* longEndpointIds('listeners', listeners, connect.tenantId)
      if (listeners.length === 0) yield NO_LISTENERS
    },
    checkFiles: missingJoinKey,
  },
)

/** `piko agent http`: one listener, named by arguments; its settings are flags. */
export const agentHttpConfig = section(
  {
    ...listenerFields,
    tracing: agentTracingSection,
    ...programFields,
  },
  { check: enrollmentMistakes },
)

/** `piko agent tcp` and `piko agent tls`: the same for a TCP service. */
export const agentTcpConfig = section(
  { ...tcpListenerFields, ...programFields },
  { check: enrollmentMistakes },
)

const { url: urlField, tls: tlsSection, proxyUrl } = connectSection.fields

/** `piko enroll`: the settings of the agent that concern its enrollment. */
export const enrollConfig = section(
  {
    connect: section(
      {
        url: urlField,
        name: text({
          ifEmpty: 'harmless',
          basic: true,
          help: 'Name to enroll under. By default the one in state_dir, else that of the host.',
        }),
        ...joinKeyFields(true),
        timeoutMs: connectFields('The command does not retry.').timeoutMs,
        proxyUrl,
        tls: tlsSection,
      },
      { help: 'How the command connects to Piko.' },
    ),
    stateDir: text({ basic: true, required: true, help: STATE_DIR_HELP }),
  },
  { check: enrollmentMistakes },
)

/** `piko agent network`: one listener for a network. */
export const agentNetworkConfig = section(
  { ...networkListenerFields, ...programFields },
  {
    *check(config) {
      yield* enrollmentMistakes(config)
      if (config.allow.length === 0) yield { at: 'allow', text: MISSING_ALLOW }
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
export type AgentConfig = Omit<AgentFile, 'listeners' | 'tracing'> & {
  readonly listeners: readonly ListenerConfig[]
  /** Of agents with HTTP listeners. */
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

/** The settings of `piko agent http` as those of an agent with a listener for each service. */
export function httpAgent(config: AgentHttpConfig, services: readonly Service[]): AgentConfig {
  const { hosts, affinity, weight, priority, labels, ...others } = config
  const { timeoutMs, accessLog, httpClient, tls, ...rest } = others
  const { hostHeader, requestHeaders, responseHeaders, health, ...program } = rest
  const lastHop = { hostHeader, requestHeaders, responseHeaders, health }
  const balancing = { affinity, weight, priority, labels }
  const shared = { hosts, ...balancing, timeoutMs, accessLog, httpClient, tls, ...lastHop }
  const listeners = services.map(
    (service) => ({ ...service, protocol: 'http', ...shared }) as const,
  )
  return { ...program, listeners }
}

/** The settings of `piko agent tcp` and `piko agent tls` as those of an agent with one listener. */
export function tcpAgent(
  config: AgentTcpConfig,
  service: Service,
  protocol: TcpListenerConfig['protocol'] = 'tcp',
): AgentConfig {
  const { hosts, affinity, weight, priority, labels, ...others } = config
  const { timeoutMs, accessLog, proxyProtocol: header, servesHttp, ...program } = others
  const balancing = { affinity, weight, priority, labels }
  const shared = { hosts, ...balancing, timeoutMs, accessLog, proxyProtocol: header, servesHttp }
  return {
    ...program,
    listeners: [{ ...service, protocol, allow: [], withholdAllow: false, ...shared }],
  }
}

/** The settings of `piko agent network` as those of an agent with one listener. */
export function networkAgent(config: AgentNetworkConfig, endpointId: string): AgentConfig {
  const { allow, withholdAllow, timeoutMs, accessLog, ...others } = config
  const { affinity, weight, priority, labels, ...program } = others
  const own = { allow, withholdAllow, timeoutMs, accessLog, affinity, weight, priority, labels }
  const unused = { addr: '', hosts: [], proxyProtocol: 'none', servesHttp: false } as const
  return { ...program, listeners: [{ endpointId, protocol: 'network', ...own, ...unused }] }
}

import { AGENT_USAGES, checkTcpAddress, parseServices } from '#agent/agent-arguments.ts'
import type { AgentGroup } from '#agent/agent-group.ts'
import type { Agent } from '#agent/agent.ts'
import { createEnrolledAgent } from '#agent/enrollment-settings.ts'
import type {
  AgentConfig,
  AgentHttpConfig,
  AgentNetworkConfig,
  AgentTcpConfig,
  TcpListenerConfig,
} from '#agent/settings.ts'
import {
  agentConfig,
  agentHttpConfig,
  agentNetworkConfig,
  agentTcpConfig,
  enrollConfig,
  fromHttpConfig,
  fromNetworkConfig,
  NO_LISTENERS_ERROR,
  fromTcpConfig,
} from '#agent/settings.ts'
import { SERVICE_ADDRESS_FORMS, TCP_SERVICE_ADDRESS_FORMS } from '#agent/service/service-address.ts'
import type { ConfigDiagnostic } from '#io/config/diagnostics/diagnostic.ts'
import type { Environment } from '#io/config/read/expand-env.ts'
import { list, section, type Section } from '#io/config/schema/section.ts'
import type { Logger } from '#io/log/logger.ts'
import { loadClientTls } from '#io/net/tls/client-tls-files.ts'
import { withSectionPrefix } from '#io/net/tls/tls-error.ts'
import { type Command, defineCommand, type Invocation } from '#io/command/command.ts'
import { resolveWorkerCount } from '#io/workers/worker-count.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { type Program, runProgram } from '../run-program.ts'
import { getWorkerProgram } from '../run-worker.ts'
import { UsageError } from '#io/command/usage.ts'

const agentStartCommand = defineCommand({
  ...AGENT_USAGES.start,
  summary: 'Run an agent with the listeners from a configuration file',
  description:
    'Registers every listener in the file and forwards its requests to its service. The ' +
    'agent connects out to Piko, so the services need no public port.',
  examples: ['piko agent start --config.path agent.yaml'],
  root: agentConfig,
  async run({ config, source, context, expandEnv }) {
    const toProgramConfig = (newConfig: AgentConfig): AgentConfig => newConfig
    const onReloadRejected = withoutNetworkAccess
    return runProgram({
      context,
      config,
      source,
      toProgramConfig,
      onReloadRejected,
      create: async (initial, logger) =>
        createAgent(initial, logger, expandEnv ? context.env : undefined),
    })
  },
})

/**
 * Handles a reload that was rejected because the file has no listeners. Returns the active
 * configuration with all network allowlists emptied, because an operator who removes the last
 * network listener expects access to end. Returns undefined for any other error.
 */
function withoutNetworkAccess(
  config: AgentConfig,
  problems: readonly ConfigDiagnostic[],
): AgentConfig | undefined {
  if (!problems.some(({ code }) => code === NO_LISTENERS_ERROR.code)) return undefined
  const listeners = config.listeners.map((listener) =>
    listener.protocol === 'network' ? { ...listener, allow: [] } : listener,
  )
  return { ...config, listeners }
}

const agentHttpCommand = defineCommand({
  ...AGENT_USAGES.http,
  // Also accept `piko agent <endpoint> <addr>`, the form that Piko's earliest documentation uses.
  aliases: [['agent']],
  summary: 'Register one endpoint for an HTTP service',
  description:
    'Registers the endpoint and forwards its requests to the HTTP service at <addr>: ' +
    `${SERVICE_ADDRESS_FORMS}.`,
  examples: [
    'piko agent http my-endpoint 3000',
    'piko agent http my-endpoint 10.0.0.7:8080 --connect.url https://piko.example.com:8001',
    'piko agent --endpoints my-endpoint/localhost:4000,other/localhost:4001',
  ],
  root: agentHttpConfig,
  flags: section({
    endpoints: list({
      ifEmpty: 'harmless',
      basic: true,
      help: 'Endpoints and their service addresses, such as my-endpoint/localhost:4000.',
    }),
  }),
  async run({ config, flags, positionals, source, context }) {
    const services = parseServices(positionals, flags.endpoints)
    const toAgentConfig = (newConfig: AgentHttpConfig): AgentConfig =>
      fromHttpConfig(newConfig, services)
    return runProgram({
      context,
      config,
      source,
      toProgramConfig: toAgentConfig,
      create: createAgent,
    })
  },
})

const agentTcpCommand = defineCommand({
  ...AGENT_USAGES.tcp,
  summary: 'Register one endpoint for a TCP service',
  description:
    'Registers the endpoint and forwards its connections to the TCP service at <addr>: ' +
    `${TCP_SERVICE_ADDRESS_FORMS}. Clients reach it with piko forward tcp, or with the SDK.`,
  examples: [
    'piko agent tcp my-redis 6379',
    'piko agent tcp my-db 10.0.0.7:5432 --connect.url https://piko.example.com:8001',
  ],
  root: agentTcpConfig,
  run: async (invocation) => runTcpAgent(invocation, 'tcp'),
})

const agentTlsCommand = defineCommand({
  ...AGENT_USAGES.tls,
  summary: 'Register one endpoint for a TLS passthrough service',
  description:
    'Registers the endpoint and forwards TLS connections to the service at <addr>: ' +
    `${TCP_SERVICE_ADDRESS_FORMS}. The service terminates TLS, so Piko cannot read the ` +
    "traffic. Clients connect to the proxy port using the endpoint's host name; nodes need " +
    '--proxy.tls.passthrough. Avoid wildcard certificates: browsers would reuse this ' +
    "service's HTTP/2 connections for requests to other endpoints.",
  examples: [
    'piko agent tls my-shop 8443',
    'piko agent tls my-shop 10.0.0.7:443 --hosts shop.customer.com',
  ],
  root: agentTcpConfig,
  run: async (invocation) => runTcpAgent(invocation, 'tls'),
})

const agentNetworkCommand = defineCommand({
  ...AGENT_USAGES.network,
  summary: 'Register one endpoint that gives access to a network',
  description:
    'Registers the endpoint and forwards each connection to the target it requests, if ' +
    '--allow permits it. The server cannot extend that allowlist. Clients choose a target ' +
    'with piko forward or the SDK.',
  examples: ["piko agent network site-a --allow 10.0.0.0/24:5432 --allow '*.corp.example:443'"],
  root: agentNetworkConfig,
  async run({ config, positionals, source, context, expandEnv }) {
    const toAgentConfig = (newConfig: AgentNetworkConfig): AgentConfig =>
      fromNetworkConfig(newConfig, positionals[0] as string)
    return runProgram({
      context,
      config,
      source,
      toProgramConfig: toAgentConfig,
      create: async (initial, logger) =>
        createAgent(initial, logger, expandEnv ? context.env : undefined),
    })
  },
})

const enrollCommand = defineCommand({
  words: ['enroll'],
  arguments: '',
  summary: 'Enroll this machine and print a token',
  description:
    'Use this command if you write your own agent; "piko agent" enrolls automatically. The ' +
    'first run needs a join key. Each run prints a new token for the upstream port.',
  examples: [
    'piko enroll --state-dir /var/lib/piko --connect.name pump-17 --connect.join-key-file join.key',
    'piko enroll --state-dir /var/lib/piko --connect.name pump-17',
  ],
  root: enrollConfig,
  async run({ config, context }) {
    const tls = withSectionPrefix('connect: tls', () => loadClientTls(config.connect.tls))
    const onWarning = (message: string) => context.warn(`piko: warning: ${message}\n`)
    const agent = createEnrolledAgent(config, { tls: () => tls, onWarning })
    context.print(`${await agent.enrollment()}\n`)
    return ExitCode.ok
  },
})

type TcpInvocation = Omit<Invocation<typeof agentTcpConfig, Section>, 'flags'>

async function runTcpAgent(
  { config, positionals, source, context }: TcpInvocation,
  protocol: TcpListenerConfig['protocol'],
): Promise<number> {
  const [endpointId, addr] = positionals as [string, string]
  checkTcpAddress(addr)
  if (config.servesHttp && protocol !== 'tcp') {
    throw new UsageError('--serves-http only applies to tcp listeners')
  }
  const toAgentConfig = (newConfig: AgentTcpConfig): AgentConfig =>
    fromTcpConfig(newConfig, { endpointId, addr }, protocol)
  return runProgram({
    context,
    config,
    source,
    toProgramConfig: toAgentConfig,
    create: createAgent,
  })
}

/** `env` expands the variables in `allow_limit_file`, if given. */
async function createAgent(
  config: AgentConfig,
  logger: Logger,
  env?: Environment,
): Promise<Program<AgentConfig>> {
  const agent = await createAgentOrGroup(config, logger)
  const { allowLimitFile: path = '' } = config
  if (path === '') return agent
  const { AllowLimitFile } = await import('#agent/network/allow-limit-file.ts')
  new AllowLimitFile({
    path,
    env,
    logger: logger.child('config'),
    onLoaded: (file) => agent.setAllowLimits({ file }),
  }).watch()
  return agent
}

async function createAgentOrGroup(
  config: AgentConfig,
  logger: Logger,
): Promise<Agent | AgentGroup> {
  const count = resolveWorkerCount(config.workers)
  if (count === 1) return new (await import('#agent/agent.ts')).Agent(config, logger)
  const group = await import('#agent/agent-group.ts')
  return new group.AgentGroup(config, { count, program: getWorkerProgram('agent', count), logger })
}

export const COMMANDS: readonly Command[] = [
  agentHttpCommand,
  agentTcpCommand,
  agentTlsCommand,
  agentNetworkCommand,
  agentStartCommand,
  enrollCommand,
]

import { SecretText } from '#io/config/schema/secret-text.ts'
import { validateEnrollment } from '#agent/enrollment-settings.ts'
import {
  agentConfig,
  agentHttpConfig,
  agentNetworkConfig,
  agentTcpConfig,
} from '#agent/settings.ts'
import { parseTarget, TARGET_FORMAT_HINT } from '#core/protocol/target.ts'
import { parseServiceAddress, SERVICE_ADDRESS_FORMS } from '#agent/service/service-address.ts'
import type { Field } from '#io/config/schema/field.ts'
import { type ConfigOf, section } from '#io/config/schema/section.ts'
import { choice, text } from '#io/config/schema/text-fields.ts'
import { loadClientTls } from '#io/net/tls/client-tls-files.ts'
import { withSectionPrefix } from '#io/net/tls/tls-error.ts'
import { type Command, defineCommand, type CommandContext } from '#io/command/command.ts'
import { withAdminContext } from '../contexts/admin-context.ts'
import { getEndpointLogin } from '../contexts/endpoint-login.ts'
import type { ContextInvocation } from '../contexts/select-login.ts'
import {
  formatCheckJson,
  formatCheckReport,
  CheckList,
  hasErrors,
  type Check,
} from '../doctor/check.ts'
import { queryCluster } from '../doctor/cluster-answers.ts'
import { runClusterChecks } from '../doctor/cluster-checks.ts'
import { checkPublicHostnames } from '../doctor/name-checks.ts'
import { checkPiko, checkTcpConnect } from '../doctor/piko-checks.ts'
import { checkTarget, type Network } from '../doctor/target-check.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { statusConfig } from '../api/settings.ts'
import { UsageError } from '#io/command/usage.ts'

const outputFlag = choice(['text', 'json'], { basic: true, help: 'Output format.' })

/**
 * The settings of `piko doctor`: the union of the settings of all agent types. A later definition
 * of a setting overrides an earlier one, so the most permissive definition is listed last.
 */
export const doctorConfig = section(
  {
    ...agentNetworkConfig.fields,
    ...agentTcpConfig.fields,
    ...agentHttpConfig.fields,
    ...agentConfig.fields,
    timeoutMs: hideFromShortHelp(agentHttpConfig.fields.timeoutMs),
    hostHeader: hideFromShortHelp(agentHttpConfig.fields.hostHeader),
    target: text({
      ifEmpty: 'deliberate',
      basic: true,
      allowed: TARGET_FORMAT_HINT,
      help: "Host and port to check in the agent's network.",
      check: (value) => (value === '' || parseTarget(value) ? undefined : 'invalid target'),
    }),
    output: outputFlag,
  },
  { check: validateEnrollment },
)

function hideFromShortHelp<Value>(field: Field<Value>): Field<Value> {
  return { ...field, options: { ...field.options, basic: false } }
}

/** Settings for connecting to a node's admin port, as in `piko status`. */
const { server: node, token, tokenFile, tls } = statusConfig.fields
export const serverDoctorConfig = section({
  server: node,
  token,
  tokenFile,
  tls,
  output: outputFlag,
})

interface Listener {
  readonly endpointId: string
  readonly addr: string
}

const doctorCommand = defineCommand({
  words: ['doctor'],
  arguments: '[<endpoint>] [<addr>]',
  summary: 'Diagnose why an agent cannot connect or reach its service',
  description:
    'Checks each step between an agent, Piko and the service: proxy, DNS, TCP, TLS, clock, ' +
    'port, enrollment, token, tunnel, and service or target. Each failure includes a ' +
    "suggested fix. Pass the agent's flags or file. Exits with 0 if all checks pass, " +
    'otherwise 1.',
  examples: [
    'piko doctor my-endpoint 3000 --connect.url https://piko.example.com:8001',
    'piko doctor site-a --allow 10.0.0.0/24:5432 --target 10.0.0.7:5432',
    'piko doctor --config.path agent.yaml --output json',
  ],
  root: doctorConfig,
  async run(invocation) {
    const { config, positionals, context } = invocation
    const { services, networks } = collectListeners(config, positionals)
    const configuredIds = config.listeners.map(({ endpointId }) => endpointId)
    const endpointIds = [...new Set([...positionals.slice(0, 1), ...configuredIds])]
    const [firstEndpointId] = endpointIds
    if (firstEndpointId === undefined) {
      throw new UsageError(
        'no endpoint specified; run piko doctor <endpoint> <addr>, or use --config.path',
      )
    }
    const target = parseTarget(config.target)
    if (target !== undefined && networks.length === 0) {
      throw new UsageError(
        '--target requires a network: pass <endpoint> with --allow, or configure a network ' +
          'listener',
      )
    }
    const { stateDir } = config
    const settings = await getConnectSettings(invocation)
    const { url, tenantId, name, timeoutMs } = settings
    const pikoTarget = {
      url,
      endpointId: firstEndpointId,
      token: settings.token.reveal(),
      tenantId,
      tls: withSectionPrefix('connect: tls', () => loadClientTls(settings.tls)),
      proxyUrl: settings.proxyUrl === '' ? undefined : new URL(settings.proxyUrl),
      timeoutMs,
    }
    const enrollment = { stateDir, name, hasJoinKey: settings.joinKey.isSet, endpointIds }
    const checkList = new CheckList()
    await checkPiko(checkList, pikoTarget, stateDir === '' ? undefined : enrollment)
    const checks = [...checkList.checks, ...(await checkServices(services, timeoutMs))]
    if (target !== undefined) checks.push(await checkTarget(target, networks, timeoutMs))
    return printReport(checks, config.output, context)
  },
})

const serverDoctorCommand = defineCommand({
  words: ['server', 'doctor'],
  arguments: '',
  summary: "Check a cluster's health and security",
  description:
    'Queries all nodes through one of them and checks: reported problems (such as an ' +
    'unwritable store or an expiring token), connectivity between nodes, versions, clock ' +
    'skew, the cluster secret, ports without keys, forgeable identity headers, ' +
    'unprotected agent networks, tokens sent without TLS, short ' +
    'HMAC keys, expiring certificates, persistent storage, DNS records for the public URLs ' +
    'and acme.dns, and automatic certificates. Each finding includes a suggested fix. Exits ' +
    'with 1 on errors, and 0 if there are only warnings.',
  examples: [
    'piko server doctor',
    'piko server doctor --server.url http://10.0.0.1:8002 --output json',
  ],
  root: serverDoctorConfig,
  async run(invocation) {
    const { context } = invocation
    const config = withAdminContext(invocation)
    const { checks, answers: responses } = await queryCluster(config)
    const dnsChecks = responses.length === 0 ? [] : await checkPublicHostnames(config)
    return printReport(
      [...checks, ...runClusterChecks(responses), ...dnsChecks],
      config.output,
      context,
    )
  },
})

/** Applies the current context's endpoint login. An enrolled agent has its own credentials. */
async function getConnectSettings(invocation: ContextInvocation<ConfigOf<typeof doctorConfig>>) {
  const { connect, stateDir } = invocation.config
  const login = stateDir === '' ? getEndpointLogin(invocation) : undefined
  if (login === undefined) return connect
  invocation.context.warn(
    `piko: checking ${login.url} from the current context; piko agent ignores contexts\n`,
  )
  return {
    ...connect,
    url: login.url,
    tls: login.tls,
    token: new SecretText(await login.token()),
    tenantId: connect.tenantId || login.tenantId,
  }
}

/**
 * Collects the services and networks from the command line and the configuration file. A network
 * listener has no service address.
 */
function collectListeners(
  { listeners, allow }: ConfigOf<typeof doctorConfig>,
  [endpointId, addr]: readonly string[],
) {
  const services: Listener[] = listeners.filter(({ protocol }) => protocol !== 'network')
  const networks: Network[] = listeners.filter(({ protocol }) => protocol === 'network')
  if (endpointId === undefined) return { services, networks }
  if (addr !== undefined) services.unshift({ endpointId, addr })
  else if (allow.length > 0) networks.unshift({ endpointId, allow })
  else
    throw new UsageError(
      '<addr> is missing; it can only be omitted when checking a network with --allow',
    )
  return { services, networks }
}

/** Prints the results and returns the exit code. */
function printReport(checks: readonly Check[], format: string, context: CommandContext): number {
  context.print(
    format === 'json' ? formatCheckJson(checks) : formatCheckReport(checks, context.columns),
  )
  return hasErrors(checks) ? ExitCode.failure : ExitCode.ok
}

/** Checks each service independently, since they do not depend on the connection to Piko. */
async function checkServices(services: readonly Listener[], timeoutMs: number): Promise<Check[]> {
  const results = await Promise.all(
    services.map(async ({ addr }) => {
      const address = parseServiceAddress(addr)
      if (address === undefined) {
        throw new UsageError(`${addr} is not an address; use ${SERVICE_ADDRESS_FORMS}`)
      }
      const checkList = new CheckList()
      await checkList.run('service', async () => checkTcpConnect(address, timeoutMs))
      return checkList.checks
    }),
  )
  return results.flat()
}

export const COMMANDS: readonly Command[] = [doctorCommand, serverDoctorCommand]

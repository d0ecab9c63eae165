import { agentConfig } from '../../agent/settings.ts'
import { parseServiceAddress, SERVICE_ADDRESS_FORMS } from '../../agent/service/service-address.ts'
import { section } from '../../config/schema/section.ts'
import { choice } from '../../config/schema/text-fields.ts'
import { loadClientTls } from '../../net/tls/client-tls-files.ts'
import { inPlace } from '../../net/tls/tls-error.ts'
import { type Command, defineCommand, type CommandContext } from '../command.ts'
import { checkJson, checkReport, CheckList, hasErrors, type Check } from '../doctor/check.ts'
import { askCluster } from '../doctor/cluster-answers.ts'
import { clusterChecks } from '../doctor/cluster-checks.ts'
import { nameChecks } from '../doctor/name-checks.ts'
import { checkPiko, connectTo } from '../doctor/piko-checks.ts'
import { ExitCode } from '../exit-code.ts'
import { statusConfig } from '../status/settings.ts'
import { UsageError } from '../usage.ts'

const output = choice(['text', 'json'], { basic: true, help: 'Format of the results.' })

/** The settings of an agent, whose listeners may come from the command line. */
const { listeners, connect, log, server, stream, gracePeriodMs } = agentConfig.fields
export const doctorConfig = section({
  listeners,
  connect,
  log,
  server,
  stream,
  gracePeriodMs,
  output,
})

/** How to reach the admin port of a node, as for `piko status`. */
const { server: node, token, tokenFile, tls } = statusConfig.fields
export const serverDoctorConfig = section({ server: node, token, tokenFile, tls, output })

interface Listener {
  readonly endpointId: string
  readonly addr: string
}

const doctorCommand = defineCommand({
  words: ['doctor'],
  arguments: '[<endpoint> <addr>]',
  summary: 'Find out why an agent cannot connect or cannot reach its service',
  description:
    'Checks each step between an agent, Piko and the service: proxy, DNS, TCP, TLS, clock, port, ' +
    'token, tunnel and service. Each failure comes with what to do. Use the flags or the ' +
    'configuration file of the agent. The exit code is 0 when all checks succeed, else 1.',
  examples: [
    'piko doctor my-endpoint 3000',
    'piko doctor my-endpoint 3000 --connect.url https://piko.example.com:8001',
    'piko doctor --config.path agent.yaml --output json',
  ],
  root: doctorConfig,
  async run({ config, positionals, context }) {
    const [endpointId, addr] = positionals
    const given = endpointId === undefined ? [] : [{ endpointId, addr: addr as string }]
    const services: readonly Listener[] = [...given, ...config.listeners]
    const [first] = services
    if (first === undefined) {
      throw new UsageError('no endpoint; use piko doctor <endpoint> <addr>, or --config.path')
    }
    const { connect: settings } = config
    const list = new CheckList()
    await checkPiko(list, {
      url: settings.url,
      endpointId: first.endpointId,
      token: settings.token.reveal(),
      tenantId: settings.tenantId,
      tls: inPlace('connect: tls', () => loadClientTls(settings.tls)),
      proxyUrl: settings.proxyUrl === '' ? undefined : new URL(settings.proxyUrl),
      timeoutMs: settings.timeoutMs,
    })
    // A network has no service of its own.
    const dialled = [...given, ...config.listeners.filter(({ protocol }) => protocol !== 'network')]
    const checks = [...list.checks, ...(await checkServices(dialled, settings.timeoutMs))]
    return report(checks, config.output, context)
  },
})

const serverDoctorCommand = defineCommand({
  words: ['server', 'doctor'],
  arguments: '',
  summary: 'Find faults in the nodes of a cluster and in their protection',
  description:
    'Asks a node, and through it every other node: the problems that they report, such as a ' +
    'store that takes no writes, whether all see each other, their versions, ' +
    'clocks, cluster secret, ports without keys, open networks of agents, tokens without TLS, ' +
    'short HMAC keys, expiring certificates, lasting storage, the DNS records of the public ' +
    'URLs and of acme.dns, and automatic certificates. Each finding says what to do. The exit ' +
    'code is 1 when there is an error, and 0 with warnings.',
  examples: [
    'piko server doctor',
    'piko server doctor --server.url http://10.0.0.1:8002 --output json',
  ],
  root: serverDoctorConfig,
  async run({ config, context }) {
    const { checks, answers } = await askCluster(config)
    const ofNames = answers.length === 0 ? [] : await nameChecks(config)
    return report([...checks, ...clusterChecks(answers), ...ofNames], config.output, context)
  },
})

/** Prints the results; returns the exit code. */
function report(checks: readonly Check[], format: string, context: CommandContext): number {
  context.print(format === 'json' ? checkJson(checks) : checkReport(checks, context.columns))
  return hasErrors(checks) ? ExitCode.failure : ExitCode.ok
}

/** Each service by itself: they do not depend on the connection to Piko. */
async function checkServices(services: readonly Listener[], timeoutMs: number): Promise<Check[]> {
  const results = await Promise.all(
    services.map(async ({ addr }) => {
      const address = parseServiceAddress(addr)
      if (address === undefined) {
        throw new UsageError(`${addr} is not an address; use ${SERVICE_ADDRESS_FORMS}`)
      }
      const list = new CheckList()
      await list.run('service', async () => connectTo(address, timeoutMs))
      return list.checks
    }),
  )
  return results.flat()
}

export const COMMANDS: readonly Command[] = [doctorCommand, serverDoctorCommand]

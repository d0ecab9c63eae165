import { flag } from '#io/config/schema/number-fields.ts'
import { type Section, section } from '#io/config/schema/section.ts'
import type { ForwardLogin } from '#forward/forward-login.ts'
import type {
  ForwardConfig,
  ForwardSocksConfig,
  ForwardStdioConfig,
  ForwardTcpConfig,
} from '#forward/settings.ts'
import {
  forwardConfig,
  forwardSocksConfig,
  forwardSocksFlags,
  forwardStdioConfig,
  forwardTcpConfig,
  withSinglePort,
} from '#forward/settings.ts'
import {
  LOCAL_ADDRESS_FORMS,
  parseLocalAddress,
  validateProxyAddress,
} from '#forward/local-address.ts'
import { type Command, type CommandContext, defineCommand } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { IS_UNDER_NOHUP } from '../terminal-hangup.ts'
import type { ProgramOptions } from '../run-program.ts'
import { UsageError } from '#io/command/usage.ts'

const forwardConnectCommand = defineCommand({
  words: ['forward', 'connect'],
  aliases: [['forward']],
  arguments: '<endpoint> [<addr>]',
  summary: 'Connect to an endpoint with your login',
  description:
    'Forwards a local port to the endpoint, using the URL and token from "piko login". <addr> ' +
    `is ${LOCAL_ADDRESS_FORMS}, and defaults to a free port. The word "connect" is optional.`,
  examples: ['piko forward private-ann--22 2222', 'piko forward private-ann--22 --stdio'],
  root: forwardTcpConfig,
  flags: section({
    stdio: flag({
      basic: true,
      help: 'Use standard input and output instead of a port, as an ssh ProxyCommand.',
    }),
  }),
  async run(invocation) {
    const { config, flags, positionals, source, context } = invocation
    const [endpointId = '', addr = '127.0.0.1:0'] = positionals
    if (flags.stdio && positionals.length > 1)
      throw new UsageError('--stdio opens no port; omit <addr>')
    checkAddress(addr)
    const { selectForwardLogin, withLogin } = await import('../contexts/forward-context.ts')
    const login = selectForwardLogin(invocation)
    if (flags.stdio)
      return runStdio(invocation.context, endpointId, withLogin(config, login), login)
    // On a terminal, the summary replaces the info log.
    const isQuiet =
      login !== undefined &&
      context.columns !== undefined &&
      source.valueSources.get('log.level') === 'default'
    const toProgramConfig = (newConfig: ForwardTcpConfig): ForwardConfig => {
      const log = isQuiet ? { ...newConfig.log, level: 'warn' as const } : newConfig.log
      return withSinglePort({ ...withLogin(newConfig, login), log }, { addr, endpointId })
    }
    return runForward({ context, config, source, toProgramConfig }, login)
  },
})

const forwardTcpCommand = defineCommand({
  words: ['forward', 'tcp'],
  arguments: '<addr> <endpoint>',
  summary: 'Forward a local port to a TCP endpoint',
  description:
    'Listens on <addr> and forwards each connection through Piko to the TCP endpoint. <addr> ' +
    `is ${LOCAL_ADDRESS_FORMS}.`,
  examples: [
    'piko forward tcp 7000 my-redis',
    'piko forward tcp 127.0.0.1:5432 my-db --connect.url https://piko.example.com:8000',
    'piko forward tcp 5432 site-a --target 10.0.0.7:5432',
  ],
  root: forwardTcpConfig,
  async run({ config, positionals, source, context }) {
    const [addr, endpointId] = positionals as [string, string]
    checkAddress(addr)
    const toForwardConfig = (newConfig: ForwardTcpConfig): ForwardConfig =>
      withSinglePort(newConfig, { addr, endpointId })
    return runForward({ context, config, source, toProgramConfig: toForwardConfig })
  },
})

const forwardSocksCommand = defineCommand({
  words: ['forward', 'socks'],
  arguments: '<addr> [<endpoint>]',
  summary: 'Run a local proxy into a network or to all endpoints',
  description:
    'Runs a SOCKS5 and HTTP CONNECT proxy on <addr>. Each connection is forwarded through a ' +
    '"piko agent network" endpoint to the target that the client requests. <addr> is a port, ' +
    'or a loopback address and port. With --all-endpoints instead of <endpoint>, the ' +
    'requested host name selects the endpoint and tenant.',
  examples: [
    'piko forward socks 1080 site-a',
    'piko forward socks 1080 --all-endpoints --token-dir tokens',
  ],
  root: forwardSocksConfig,
  flags: forwardSocksFlags,
  async run({ config, flags, positionals, source, context }) {
    const [addr = '', endpointId = ''] = positionals
    if (flags.allEndpoints && positionals.length > 1)
      throw new UsageError('--all-endpoints selects endpoints by host name; omit <endpoint>')
    if (!flags.allEndpoints && endpointId === '')
      throw new UsageError('<endpoint> is missing; name an endpoint, or pass --all-endpoints')
    checkAddress(addr)
    const error = flags.allowRemote ? undefined : validateProxyAddress(addr)
    if (error !== undefined) throw new UsageError(error)
    const toForwardConfig = (newConfig: ForwardSocksConfig): ForwardConfig =>
      withSinglePort(newConfig, { ...flags, addr, endpointId, protocol: 'socks' })
    return runForward({ context, config, source, toProgramConfig: toForwardConfig })
  },
})

const forwardStdioCommand = defineCommand({
  words: ['forward', 'stdio'],
  arguments: '<endpoint>',
  summary: 'Connect standard input and output to a TCP endpoint',
  description:
    'Forwards one connection through Piko without a local port, for use as an ssh ' +
    'ProxyCommand. Exits when both standard input and the service have closed. On a ' +
    'terminal, exits as soon as the service closes. The exit code is 1 if the connection ' +
    'cannot be opened or is aborted.',
  examples: ['piko forward stdio pump-17--ssh', 'piko forward stdio site-a --target 10.0.0.7:22'],
  root: forwardStdioConfig,
  async run({ config, positionals, context }) {
    return runStdio(context, positionals[0] as string, config)
  },
})

const forwardStartCommand = defineCommand({
  words: ['forward', 'start'],
  arguments: '',
  summary: 'Forward the ports listed in a configuration file',
  description:
    'Opens every local port in the file and forwards each to its TCP endpoint. Changes to the ' +
    'ports apply without a restart.',
  examples: ['piko forward start --config.path forward.yaml'],
  root: forwardConfig,
  async run({ config, source, context }) {
    return runForward({ context, config, source, toProgramConfig: (newConfig) => newConfig })
  },
})

function checkAddress(addr: string): void {
  if (parseLocalAddress(addr) !== undefined) return
  throw new UsageError(`${addr} is not a valid address; use ${LOCAL_ADDRESS_FORMS}`)
}

async function runStdio(
  context: CommandContext,
  endpointId: string,
  config: ForwardStdioConfig,
  login?: ForwardLogin,
): Promise<number> {
  const { forwardStdio } = await import('#forward/forward-stdio.ts')
  const { stdin: input, stdout: output } = process
  const signals: NodeJS.Signals[] = ['SIGINT', 'SIGTERM']
  if (!IS_UNDER_NOHUP) signals.push('SIGHUP')
  // This affects only the notices. The connection's data goes to `output` directly.
  context.useBestEffortOutput?.()
  const notify = (text: string): void => context.warn(`piko: ${text}\n`)
  await forwardStdio(endpointId, config, { input, output, notify, signals }, login)
  return ExitCode.ok
}

/**
 * Runs a port forwarder until it is stopped. The forwarder's modules are imported lazily, because
 * `forward stdio` needs neither logging nor configuration reloads.
 */
async function runForward<Root extends Section>(
  options: Omit<ProgramOptions<Root, ForwardConfig>, 'create'>,
  login?: ForwardLogin,
): Promise<number> {
  const { runProgram } = await import('../run-program.ts')
  const { Forward } = await import('#forward/forward.ts')
  return runProgram({
    ...options,
    create: async (config, logger) => new Forward(config, logger, login),
  })
}

export const COMMANDS: readonly Command[] = [
  forwardConnectCommand,
  forwardTcpCommand,
  forwardSocksCommand,
  forwardStdioCommand,
  forwardStartCommand,
]

import { randomBytes } from 'node:crypto'
import {
  isTcpServiceAddress,
  parseServiceAddress,
  SERVICE_ADDRESS_FORMS,
  type ServiceAddress,
  TCP_SERVICE_ADDRESS_FORMS,
} from '#agent/service/service-address.ts'
import { agentHttpConfig, agentTcpConfig, fromHttpConfig, fromTcpConfig } from '#agent/settings.ts'
import { parseFlags } from '#io/config/read/flags.ts'
import { loadValue } from '#io/config/read/load-config.ts'
import { SecretText } from '#io/config/schema/secret-text.ts'
import type { HostPort } from '#std/host-port.ts'
import { type Command, type CommandContext, defineCommand } from '#io/command/command.ts'
import {
  httpShareConfig,
  httpShareFlags,
  tcpShareConfig,
  tcpShareFlags,
} from '../share/settings.ts'
import { findShareFlags, formatUrlHint } from '../share/url-hint.ts'
import { UsageError } from '#io/command/usage.ts'

/** The value that stands for a `--password` without one. No real argument can contain a NUL. */
const GENERATE_PASSWORD = '\0generate'
const PASSWORD_BYTES = 12

const httpCommand = defineCommand({
  words: ['http'],
  arguments: '<port|url>',
  summary: 'Share a local web server',
  description:
    'Gives a local web server a URL that is the same on every run, and shows its requests. ' +
    'Uses the node from "piko login", or else a local "piko server --dev".',
  examples: ['piko http 3000', 'piko http 5173 --name shop --password --host-header rewrite'],
  root: httpShareConfig,
  flags: httpShareFlags,
  async run(invocation) {
    const { config, flags, positionals } = invocation
    const addr = positionals[0] as string
    const service = checkService(addr, parseServiceAddress(addr), SERVICE_ADDRESS_FORMS)
    if (flags.private && flags.password.isSet)
      throw new UsageError('use either --private or --password, not both')
    if (flags.inspectorAddr !== undefined) checkInspectorAddr(flags.inspectorAddr, service)
    const generatedPassword =
      flags.password.reveal() === GENERATE_PASSWORD
        ? randomBytes(PASSWORD_BYTES).toString('hex')
        : undefined
    const password =
      generatedPassword === undefined ? flags.password : new SecretText(generatedPassword)
    const defaults = loadValue(agentHttpConfig, {})
    const connect = { ...defaults.connect, ...config.connect }
    const httpClient = { ...defaults.httpClient, ...config.httpClient }
    const { runShare } = await import('../share/run-share.ts')
    return runShare(invocation, {
      config: fromHttpConfig({ ...defaults, ...config, connect, httpClient, password }, [
        { endpointId: '', addr },
      ]),
      service,
      name: flags.name,
      output: flags.output,
      isPrivate: flags.private,
      hasPassword: password.isSet,
      hasInspector: flags.inspector,
      inspectorAddr: flags.inspectorAddr,
      inspectorUsers: flags.inspectorUsers,
      inspectorMaxBodyBytes: flags.inspectorMaxBodyBytes,
      generatedPassword,
    })
  },
})

const tcpCommand = defineCommand({
  words: ['tcp'],
  arguments: '<port>',
  summary: 'Share a local TCP port privately',
  description:
    'Shares a TCP port with clients that authenticate with the node, and prints the command ' +
    'that they run. Uses the node from "piko login".',
  examples: ['piko tcp 22', 'piko tcp 10.0.0.7:5432 --name db'],
  root: tcpShareConfig,
  flags: tcpShareFlags,
  async run(invocation) {
    const { config, flags, positionals } = invocation
    const addr = positionals[0] as string
    const address = isTcpServiceAddress(addr) ? parseServiceAddress(addr) : undefined
    const service = checkService(addr, address, TCP_SERVICE_ADDRESS_FORMS)
    const defaults = loadValue(agentTcpConfig, {})
    const connect = { ...defaults.connect, ...config.connect }
    const { runShare } = await import('../share/run-share.ts')
    return runShare(invocation, {
      ...flags,
      config: fromTcpConfig({ ...defaults, ...config, connect }, { endpointId: '', addr }),
      service,
      isPrivate: true,
      hasPassword: false,
      hasInspector: false,
    })
  },
})

/** Rejects the service's own port, since sharing it would publish the inspector. */
function checkInspectorAddr({ port }: HostPort, service: HostPort): void {
  if (port !== 0 && port === service.port)
    throw new UsageError('--inspector-addr must use a port other than the shared one')
}

function checkService(
  addr: string,
  service: ServiceAddress | undefined,
  forms: string,
): ServiceAddress {
  if (service !== undefined && service.port !== 0) return service
  throw new UsageError(`${addr} is not a valid address; use ${forms}`)
}

/** Gives a bare `--password` a value. In `--password 3000` alone, 3000 is the port. */
function expandBarePassword(argv: readonly string[]): string[] {
  const lacksAddress = parseFlags(httpCommand.sections, argv).positionals.length === 0
  return argv.map((argument, i) => {
    const isBare = lacksAddress || (argv[i + 1] ?? '-').startsWith('-')
    return argument === '--password' && isBare ? `--password=${GENERATE_PASSWORD}` : argument
  })
}

/** Warns about a `--url` that looks like a share's URL, or is a bare host name as in ngrok. */
function warnAboutPublicUrl(argv: readonly string[], context: CommandContext): void {
  const url = parseFlags(httpCommand.sections, argv).flags.get('connect.url')?.at(-1)
  if (url?.rawName !== '--url') return
  const hasScheme = url.text.includes('://')
  const shareFlags = findShareFlags(hasScheme ? url.text : `https://${url.text}`)
  if (shareFlags !== undefined || !hasScheme) context.warn(`piko: ${formatUrlHint(shareFlags)}\n`)
}

export const COMMANDS: readonly Command[] = [
  {
    ...httpCommand,
    async execute(argv, context) {
      warnAboutPublicUrl(argv, context)
      return httpCommand.execute(expandBarePassword(argv), context)
    },
  },
  tcpCommand,
]

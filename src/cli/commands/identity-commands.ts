import { section } from '#io/config/schema/section.ts'
import { choice } from '#io/config/schema/text-fields.ts'
import { ApiOutput } from '../api/api-output.ts'
import { type Command, defineCommand } from '#io/command/command.ts'
import { getEndpointLogin } from '../contexts/endpoint-login.ts'
import { findExpiryWarning } from '../contexts/login-expiry.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { tcpShareConfig } from '../share/settings.ts'

const NOT_LOGGED_IN = "you are not logged in; run piko login <url> with the node's public URL"

const { url, token, tokenFile, tenantId, tls, proxyUrl, proxyUrlFile, timeoutMs } =
  tcpShareConfig.fields.connect.fields

const identityConfig = section({
  connect: section(
    { url, token, tokenFile, tenantId, tls, proxyUrl, proxyUrlFile, timeoutMs },
    { help: 'How to connect to Piko. Overrides the login.' },
  ),
})

const whoamiCommand = defineCommand({
  words: ['whoami'],
  arguments: '',
  summary: 'Show your account, login expiry and shares',
  description:
    'Asks the node about the login that "piko http" uses, and lists your online shares from ' +
    'all machines. Fails if the node rejects the login.',
  examples: ['piko whoami', 'piko whoami -o json'],
  root: identityConfig,
  flags: section({ output: choice(['table', 'json', 'yaml'], { help: 'Output format.' }) }),
  async run(invocation) {
    const { config, flags, context } = invocation
    const login = getEndpointLogin(invocation)
    if (login === undefined && !config.connect.token.isSet) throw new Error(NOT_LOGGED_IN)
    const { fetchIdentity, toIdentityView } = await import('../contexts/fetch-identity.ts')
    const identity = await fetchIdentity(config.connect, login)
    const warning = login && findExpiryWarning(login.read())
    if (warning !== undefined) context.warn(warning)
    new ApiOutput(context, flags.output).details(identity, toIdentityView(identity))
    return ExitCode.ok
  },
})

const tokenPrintCommand = defineCommand({
  words: ['token', 'print'],
  arguments: '',
  summary: 'Print the token of your login',
  description:
    'Prints the token that "piko http" uses, refreshing it if needed, so that other programs ' +
    'can call your private shares. Anyone who has the token can act as you.',
  examples: ['piko token print'],
  root: identityConfig,
  async run(invocation) {
    const { config, context } = invocation
    const login = getEndpointLogin(invocation)
    const value = login === undefined ? config.connect.token.reveal() : await login.token()
    if (value === '') throw new Error(login ? 'your login has no token' : NOT_LOGGED_IN)
    context.print(`${value}\n`)
    return ExitCode.ok
  },
})

export const COMMANDS: readonly Command[] = [whoamiCommand, tokenPrintCommand]

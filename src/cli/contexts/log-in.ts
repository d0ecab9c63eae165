import { decodeText, readText } from '#io/config/schema/read-text.ts'
import { readBytes } from '#io/net/outbound/http-request.ts'
import type { LoginInfo } from '#core/protocol/node-queries.ts'
import { parseAccountName } from '#io/auth/tokens/account.ts'
import { fetchAccountInfo, fetchLoginInfo } from '#sdk/connect/node-queries.ts'
import { errorCode } from '#std/errors.ts'
import { normalizeToken } from '#std/key-text.ts'
import type { CommandContext } from '#io/command/command.ts'
import type { ProviderLoginOptions } from '../oidc/provider-login.ts'
import { UsageError } from '#io/command/usage.ts'
import type { Login } from './context-file.ts'
import { toQueryTarget } from './query-target.ts'
import { detectPort, servesQueries, verifyLogin } from './verify-login.ts'

const STDIN_BYTES_MAX = 64 * 1024

type LoginFlags = ProviderLoginOptions['flags'] & { readonly tokenFile: string }

/** Obtains a token from a file, the node's provider or a prompt, and verifies it. Saves nothing. */
export async function logIn(anonymous: Login, flags: LoginFlags, context: CommandContext) {
  const { url, tenantId } = anonymous
  const token = flags.tokenFile && (await readToken(flags.tokenFile, context))
  const hasQueries = await servesQueries(anonymous)
  // A node counts the probes of `detectPort` as rejections, so they are only the fallback.
  const port = hasQueries ? undefined : await detectPort(anonymous)
  const kind = port?.kind ?? 'endpoint'
  const info = kind === 'endpoint' ? await queryLoginInfo(anonymous) : undefined
  let login: Login = { ...anonymous, token, proxyUrl: info && getProxyUrl(url, info) }
  // A tenant has its own keys, so the port's provider does not apply.
  if (token === '' && tenantId === '' && info?.oidc !== undefined) {
    const { issuer, client_id: clientId, client_secret: clientSecret, audience, scopes } = info.oidc
    const callbackPort = flags.callbackPort || (info.oidc.callback_port ?? 0)
    const provider = { issuer, clientId, clientSecret, audience }
    const options = { nodeUrl: url, provider, scopes, flags: { ...flags, callbackPort }, context }
    const { logInAtProvider } = await import('../oidc/provider-login.ts')
    login = { ...login, ...(await logInAtProvider(options)) }
  } else if (flags.device) {
    throw new Error(`${url} offers no OpenID provider for this login; use --token-file instead`)
  } else if (
    token === '' &&
    process.stdin.isTTY &&
    !(port ?? (await detectPort(anonymous))).isOpen
  ) {
    login = { ...login, token: await readToken('-', context) }
  }
  const { isReadOnly } = await verifyLogin(login, { kind, hasQueries })
  const identity = info && (await fetchAccountInfo(toQueryTarget(login)))
  const isOpen = port?.isOpen ?? identity?.authentication === false
  // Prefer the account's name to the subject, which is often a provider's internal ID.
  const account = parseAccountName(identity?.public_prefix ?? '') ?? identity?.subject
  return { login, kind, isOpen, isReadOnly, account }
}

/** Reads a token from a file, or from standard input if `file` is `-`. */
async function readToken(file: string, context: CommandContext): Promise<string> {
  const name = file === '-' ? 'standard input' : file
  const content = file === '-' ? decodeText(await readStdin(context)) : readText(file)
  if ('refused' in content) throw new UsageError(`${name} ${content.refused}`)
  const token = normalizeToken(content.text)
  if (/^[!-~]+$/.test(token)) return token
  throw new UsageError(`${name} must contain one token: a single line of ASCII without spaces`)
}

async function readStdin(context: CommandContext): Promise<Buffer> {
  if (process.stdin.isTTY) return Buffer.from(await promptForToken(context))
  return readBytes(process.stdin, STDIN_BYTES_MAX).catch(() => {
    throw new UsageError('standard input is unreadable, or too long for a token')
  })
}

/** Reads one line without echo: readline puts the terminal in raw mode, and has no output. */
async function promptForToken(context: CommandContext): Promise<string> {
  const { createInterface } = await import('node:readline')
  const lines = createInterface({ input: process.stdin, terminal: true })
  context.warn('Paste the token (it is not shown), then press Enter: ')
  const line = await lines[Symbol.asyncIterator]().next()
  lines.close()
  context.warn('\n')
  if (line.done) throw new Error('login canceled')
  return line.value
}

/** A reverse proxy may forward only the listener route. Tokens still work through it. */
async function queryLoginInfo(login: Login): Promise<LoginInfo | undefined> {
  return fetchLoginInfo(toQueryTarget(login)).catch((error: unknown) => {
    if (errorCode(error) === 'not-piko') return undefined
    throw error
  })
}

function getProxyUrl(url: string, info: LoginInfo): string | undefined {
  const { protocol, hostname } = new URL(url)
  const proxyUrl =
    info.proxy_url ?? (info.proxy_port && `${protocol}//${hostname}:${info.proxy_port}`)
  return proxyUrl && URL.canParse(proxyUrl) ? proxyUrl.replace(/^ws/, 'http') : undefined
}

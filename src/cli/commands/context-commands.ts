import { resolve } from 'node:path'
import { path } from '#io/config/schema/file-fields.ts'
import { flag, integer } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { choice, text } from '#io/config/schema/text-fields.ts'
import { clientTlsSection } from '#io/net/tls/settings.ts'
import {
  type Command,
  type CommandContext,
  definePlainCommand,
  NO_FLAGS,
} from '#io/command/command.ts'
import { getCurrentContext, readContexts } from '../contexts/context-file.ts'
import type { ContextFile, LoginKind, SavedContext } from '../contexts/context-file.ts'
import { OVERRIDES } from '../contexts/select-login.ts'
import { updateContexts } from '../contexts/update-contexts.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { renderStatus } from '../api/status-output.ts'
import { UsageError } from '#io/command/usage.ts'

const NO_CONTEXTS = 'no contexts are saved; run piko login <url>'
const OPEN_PORT_REMEDY =
  'to make changes or watch requests, set admin.auth on the node, or set its admin.bind_addr to ' +
  'a loopback address (as piko server --dev does) and log in to localhost'
const READ_TOKEN_REMEDY = 'to make changes, use a token from piko token create --admin write'

const loginCommand = definePlainCommand({
  words: ['login'],
  arguments: '<url>',
  summary: 'Log in to a cluster, and save the login',
  description:
    "The URL is the node's public URL, which agents connect to, or an admin port. Without " +
    "--token-file, you log in at the node's OpenID provider, or are asked for a token. A " +
    'context holds one login of each kind. Commands use the current context unless a flag, ' +
    'file or variable sets a URL or token. Agents and installed services ignore contexts.',
  examples: [
    'piko login https://piko.example.com',
    'piko login http://localhost:8002 --token-file piko/admin.token',
    'piko login https://piko.example.com --context production --token-file - < agent.token',
  ],
  flags: section({
    tokenFile: path({
      basic: true,
      ifEmpty: 'refused',
      help: 'File containing the token, or - for stdin.',
    }),
    device: flag({
      basic: true,
      help: 'Log in with a browser on another device. The default if this machine has none.',
    }),
    callbackPort: integer({
      basic: true,
      default: 0,
      min: 0,
      max: 65_535,
      help:
        'Loopback port that the provider redirects the browser to. By default, the port ' +
        'that the node names, or else a free one.',
    }),
    context: text({
      basic: true,
      ifEmpty: 'refused',
      check: (name) =>
        /^[^\p{C}-]\P{C}{0,199}$/u.test(name)
          ? undefined
          : 'context must have 1 to 200 printable characters, and not begin with -',
      help: 'Context to create or update. By default, a new one is named after the URL.',
    }),
    tenantId: text({
      basic: true,
      ifEmpty: 'harmless',
      help: 'Tenant that an endpoint token belongs to.',
    }),
    tls: clientTlsSection('the node'),
  }),
  async run({ flags, positionals: [argument = ''], context }) {
    const url = normalizeUrl(argument)
    if (flags.device && flags.tokenFile !== '')
      throw new UsageError('specify only one of --device and --token-file')
    // Report a damaged file before the user goes through a login.
    readContexts(context.env)
    const tls = { ...flags.tls }
    for (const key of ['cert', 'key', 'rootCas'] as const) tls[key] &&= resolve(tls[key])
    const { logIn } = await import('../contexts/log-in.ts')
    const anonymous = { url, token: '', tenantId: flags.tenantId, tls }
    const { login, kind, account, isOpen, isReadOnly } = await logIn(anonymous, flags, context)
    const updated = await updateContexts(context.env, (file) => {
      const name = flags.context || chooseName(file, kind, url)
      const saved = { ...file.contexts.find((other) => other.name === name), name, [kind]: login }
      const contexts = [...file.contexts.filter((other) => other.name !== name), saved]
      return { ...file, current: name, contexts }
    })
    const greeting = account ? `Logged in as ${account}.` : `Logged in to ${url} (${kind} URL).`
    const isContextObvious = account && updated.contexts.length === 1
    const contextNote = isContextObvious ? '' : ` The current context is "${updated.current}".`
    context.print(`${greeting}${contextNote}\n`)
    const remedy = isOpen ? OPEN_PORT_REMEDY : READ_TOKEN_REMEDY
    if (isReadOnly) context.warn(`piko: this login is read-only; ${remedy}\n`)
    if (isOpen && login.token !== '')
      context.warn(`piko: warning: ${url} requires no token, so yours was not verified\n`)
    warnIfOverridden(getCurrentContext(updated), context)
    return ExitCode.ok
  },
})

const logoutCommand = definePlainCommand({
  words: ['logout'],
  aliases: [['context', 'delete']],
  arguments: '[<context>]',
  summary: 'Delete a context and its saved tokens',
  description:
    'Deletes the current context, or the named one. Its tokens are not revoked, and running ' +
    'shares stay online until they reconnect.',
  examples: ['piko logout', 'piko logout staging'],
  flags: NO_FLAGS,
  async run({ positionals, context }) {
    const { name } = requireContext(readContexts(context.env), positionals[0])
    await updateContexts(context.env, (file) => ({
      ...file,
      // Select no other context, so that the next command cannot reach an unexpected cluster.
      current: file.current === name ? '' : file.current,
      contexts: file.contexts.filter((other) => other.name !== name),
    }))
    context.print(`Deleted context "${name}".\n`)
    return ExitCode.ok
  },
})

const listCommand = definePlainCommand({
  words: ['context', 'list'],
  arguments: '',
  summary: 'List the saved contexts',
  description: 'Shows the URLs of each context, and marks the current one. Never prints tokens.',
  examples: ['piko context list', 'piko context list --output json'],
  flags: section({
    output: choice(['table', 'wide', 'json', 'yaml', 'name'], { help: 'Output format.' }),
  }),
  async run({ flags, context }) {
    const file = readContexts(context.env)
    const value = file.contexts.map(({ name, admin, endpoint }) => ({
      name,
      current: name === file.current,
      admin_url: admin?.url ?? null,
      endpoint_url: endpoint?.url ?? null,
    }))
    const headings = ['  NAME', 'ADMIN URL', 'ENDPOINT URL']
    const rows = value.map((row) => [
      `${row.current ? '*' : ' '} ${row.name}`,
      row.admin_url,
      row.endpoint_url,
    ])
    const format = flags.output
    if (format === 'table' && rows.length === 0) context.warn(`piko: ${NO_CONTEXTS}\n`)
    else if (format === 'name') context.print(value.map(({ name }) => `${name}\n`).join(''))
    else context.print(renderStatus({ value, headings, rows }, format, context.columns))
    warnIfOverridden(getCurrentContext(file), context)
    return ExitCode.ok
  },
})

const useCommand = definePlainCommand({
  words: ['context', 'use'],
  arguments: '<context>',
  summary: 'Switch to another context',
  description: 'Makes a saved context the current one, in all of your terminals.',
  examples: ['piko context use production'],
  flags: NO_FLAGS,
  async run({ positionals: [name = ''], context }) {
    const updated = await updateContexts(context.env, (file) => ({
      ...file,
      current: requireContext(file, name).name,
    }))
    context.print(`The current context is "${name}".\n`)
    warnIfOverridden(getCurrentContext(updated), context)
    return ExitCode.ok
  },
})

/** Returns an http(s) URL without a trailing slash. A bare host name means https. */
function normalizeUrl(argument: string): string {
  const input = argument.includes('://') ? argument.replace(/^ws/i, 'http') : `https://${argument}`
  const url = URL.canParse(input) ? new URL(input) : undefined
  if (url && /^https?:$/.test(url.protocol) && url.href === url.origin + url.pathname)
    return url.href.replace(/\/+$/, '')
  throw new UsageError('<url> must be an http or https URL without a user name, query or fragment')
}

/**
 * Chooses the context for a login: one that has this URL, or else the current one if it lacks this
 * kind of login, or else a new one.
 */
function chooseName(file: ContextFile, kind: LoginKind, url: string): string {
  const current = getCurrentContext(file)
  const existing = [current, ...file.contexts].find((saved) => saved?.[kind]?.url === url)
  if (existing !== undefined) return existing.name
  return current && current[kind] === undefined ? current.name : url.replace(/^https?:\/\//, '')
}

function requireContext({ current, contexts }: ContextFile, name?: string): SavedContext {
  const saved = contexts.find((other) => other.name === (name ?? current))
  if (saved !== undefined) return saved
  if (contexts.length === 0) throw new Error(NO_CONTEXTS)
  const problem = name === undefined ? 'no context is selected' : `unknown context "${name}"`
  throw new Error(`${problem}; name one of: ${contexts.map((other) => other.name).join(', ')}`)
}

function warnIfOverridden(saved: SavedContext | undefined, context: CommandContext): void {
  for (const kind of ['admin', 'endpoint'] as const) {
    const names = OVERRIDES[kind].variables.filter((name) => context.env[name]).join(' and ')
    if (names !== '' && saved?.[kind] !== undefined)
      context.warn(`piko: warning: the ${kind} login is not used until you unset ${names}\n`)
  }
}

export const COMMANDS: readonly Command[] = [loginCommand, logoutCommand, listCommand, useCommand]

import { randomUUID } from 'node:crypto'
import { buildAccountPatterns } from '#io/auth/tokens/account.ts'
import {
  SHARE_LINK_CHARACTERS_MAX,
  SHARE_LINK_ENDPOINTS_MAX,
  SHARE_LINK_PARAMETER,
  readLink,
} from '#io/auth/tokens/link-claim.ts'
import {
  buildScopedAdminClaim,
  isClusterWideScope,
  validateAdminScope,
} from '#io/auth/tokens/admin-scopes.ts'
import { withFileVariant } from '#io/config/schema/file-fields.ts'
import { duration } from '#io/config/schema/number-fields.ts'
import { readValueFile } from '#io/config/schema/secret-file.ts'
import { type ConfigOf, list, section } from '#io/config/schema/section.ts'
import { choice, findSecretWarning, secret, text } from '#io/config/schema/text-fields.ts'
import { allowList } from '#io/net/limits/allow-settings.ts'
import { normalizeToken } from '#std/key-text.ts'
import { definePlainCommand } from '#io/command/command.ts'
import type { Command, CommandContext } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { renderStatus } from '../api/status-output.ts'
import { UsageError } from '#io/command/usage.ts'

/** The longest subject that can be revoked. */
const USER_LENGTH_MAX = 255

/** The values of --admin that are not scopes. */
const ADMIN_LEVELS = ['none', 'read', 'write'] as const

const tokenFlags = section({
  ...withFileVariant(
    'key',
    secret({
      ifEmpty: 'harmless',
      help: 'Signing key: a PEM private key or an HMAC secret.',
    }),
  ),
  user: text({
    ifEmpty: 'refused',
    check: (user) =>
      user === user.trim() && user.length <= USER_LENGTH_MAX
        ? undefined
        : `user must have at most ${USER_LENGTH_MAX} characters, and no space at either end`,
    help:
      'Create a personal token for this name or email address. Sets the subject, and allows ' +
      'listening on and connecting to public-<account>--* and private-<account>--*.',
  }),
  sub: text({
    ifEmpty: 'refused',
    help: 'Subject: the device, customer or person that the token is for.',
  }),
  expiresInMs: duration({
    default: '24h',
    max: '87600h',
    help: 'How long the token is valid. 0 means it never expires.',
  }),
  endpoints: list({
    ifEmpty: 'refused',
    help: "Endpoints that the token allows: ids, prefixes ending in *, or '*' for all.",
  }),
  listen: list({
    ifEmpty: 'refused',
    help: 'Endpoints that the token may listen on. Overrides --endpoints.',
  }),
  connect: list({
    ifEmpty: 'refused',
    help: 'Endpoints that the token may send requests to. Overrides --endpoints.',
  }),
  link: text({
    ifEmpty: 'refused',
    help:
      'Print a share link for this URL instead of a token. It opens the endpoints in ' +
      "--connect at the URL's host.",
  }),
  hosts: list({ ifEmpty: 'harmless', help: 'Hosts that listeners with this token may claim.' }),
  targets: allowList({
    ifEmpty: 'refused',
    help:
      'Targets that the token may request from a network endpoint. By default, all are allowed. ' +
      'Does not apply to network services or other endpoints in --connect.',
    check: (targets) =>
      targets.some((target) => target.includes('@'))
        ? "a token's targets cannot expire individually: set an expiry on the token"
        : undefined,
  }),
  admin: {
    ...text({
      default: 'none',
      ifEmpty: 'refused',
      help:
        'Access to the admin port: read, write, or scopes such as join-key:write,device:read. ' +
        "With --tenant, the scopes apply only to that tenant's objects.",
    }),
    choices: ADMIN_LEVELS,
  },
  tenant: text({ ifEmpty: 'refused', help: 'Restrict the token to this tenant.' }),
  audience: text({ ifEmpty: 'harmless', help: 'The aud claim, for ports with auth.audience.' }),
  issuer: text({ ifEmpty: 'harmless', help: 'The iss claim, for ports with auth.issuer.' }),
  jti: text({
    ifEmpty: 'harmless',
    help: 'Token id, used to revoke it. Random by default.',
  }),
})

const tokenCreateCommand = definePlainCommand({
  words: ['token', 'create'],
  arguments: '',
  summary: 'Create a token for an agent, a client or an operator',
  description:
    'Signs a token with a key from "piko key generate". Prints the token on stdout, and its ' +
    'expiry on stderr. Requires --listen, --connect, --endpoints, --user or --admin.',
  examples: [
    'piko token create --key-file signing.pem --user ann --expires-in 2160h',
    'piko token create --key-file signing.pem --sub device-17 --listen orders --expires-in 365d',
    'piko token create --key-file admin.key --admin read --expires-in 1h',
    'piko token create --key-file admin.key --admin join-key:write,device:read --tenant acme',
    'piko token create --key-file signing.pem --connect shop --link https://shop.piko.example.com/',
  ],
  flags: tokenFlags,
  async run({ flags, context }) {
    if (!flags.key.isSet) {
      throw new UsageError(
        'a signing key is required: set --key-file; "piko key generate" creates one',
      )
    }
    const { readSigningKey, signToken } = await import('../tokens/signing-key.ts')
    const key = await readSigningKey(flags.key.reveal())
    warnAboutSecret(flags.key.reveal(), context)
    requireScope(flags)
    const claims = buildClaims(applyUserPreset(flags), Date.now())
    for (const warning of [findAdminWarning(flags), findTargetsWarning(flags)])
      if (warning !== undefined) context.warn(`piko: warning: ${warning}\n`)
    if (flags.link === '') context.print(`${await signToken(claims, key)}\n`)
    else {
      const url = parseShareLinkUrl(flags.link)
      context.print(
        `${withToken(url, await signToken(toShareLinkClaims(claims, flags, url), key))}\n`,
      )
    }
    const subject = flags.link === '' ? 'token' : 'link'
    context.warn(`The ${subject} ${describeExpiry(claims.exp)}.\n`)
    return ExitCode.ok
  },
})

/** Rejects flags whose token would have no endpoint list, which permits every endpoint. */
function requireScope(flags: ConfigOf<typeof tokenFlags>): void {
  const { endpoints, listen, connect, user, link, admin } = flags
  // A share link has stricter requirements, and its own error.
  const isScoped = [endpoints, listen, connect, user, link].some(({ length }) => length > 0)
  if (isScoped || parseAdminFlag(admin) !== '') return
  throw new UsageError(
    'a token needs a scope: pass --listen <endpoint> for an agent, --connect <endpoint> for a ' +
      "client, --user <name> for a developer or --admin read for an operator; --endpoints '*' " +
      'allows serving and calling every endpoint',
  )
}

/** `exp` is the claim, in seconds since the Unix epoch. */
function describeExpiry(exp: number | undefined): string {
  if (exp === undefined) return 'never expires'
  const time = new Date(exp * 1_000).toISOString().replace('.000Z', 'Z')
  return `expires at ${time} (set by --expires-in)`
}

/** Warns about stray characters in an HMAC secret. In PEM and JWKS they are harmless. */
function warnAboutSecret(key: string, context: CommandContext): void {
  const warning = /-----BEGIN|"kty"/.test(key) ? undefined : findSecretWarning(key)
  if (warning !== undefined) context.warn(`piko: warning: the key ${warning}\n`)
}

/** Expands `--user`. Endpoints from the other flags are allowed in addition. */
function applyUserPreset(flags: ConfigOf<typeof tokenFlags>): ConfigOf<typeof tokenFlags> {
  const { user, endpoints, listen, connect } = flags
  if (user === '') return flags
  const conflict = (['sub', 'link', 'tenant'] as const).find((name) => flags[name] !== '')
  if (conflict !== undefined) throw new UsageError(`--user cannot be combined with --${conflict}`)
  const extend = (patterns: readonly string[]): string[] => [
    ...buildAccountPatterns(user),
    ...(patterns.length > 0 ? patterns : endpoints),
  ]
  return { ...flags, sub: user, listen: extend(listen), connect: extend(connect) }
}

/** Builds the claims in RFC 7519 order, omitting empty ones. */
function buildClaims(flags: ConfigOf<typeof tokenFlags>, nowMs: number) {
  const issuedAt = Math.floor(nowMs / 1_000)
  const { expiresInMs } = flags
  return {
    ...omitEmpty({ iss: flags.issuer, sub: flags.sub, aud: flags.audience }),
    ...(expiresInMs > 0 && { exp: issuedAt + Math.ceil(expiresInMs / 1_000) }),
    iat: issuedAt,
    jti: flags.jti === '' ? randomUUID() : flags.jti,
    ...omitEmpty({ piko: buildPikoClaim(flags) }),
  }
}

const ENDPOINT_FLAGS = ['endpoints', 'listen', 'connect', 'hosts', 'targets'] as const

function buildPikoClaim(flags: ConfigOf<typeof tokenFlags>): object {
  const { endpoints, listen, connect, hosts, targets, tenant } = flags
  const admin = parseAdminFlag(flags.admin)
  if (typeof admin === 'string')
    return omitEmpty({ endpoints, listen, connect, hosts, targets, admin, tenant_id: tenant })
  if (ENDPOINT_FLAGS.some((name) => flags[name].length > 0) || flags.link !== '') {
    throw new UsageError('a token with admin scopes cannot also allow endpoints; create two tokens')
  }
  return buildScopedAdminClaim({ adminScopes: admin, tenantId: tenant })
}

/** Returns the access level of an unscoped token, '' for none, or the scopes. */
function parseAdminFlag(value: string): '' | 'read' | 'write' | readonly string[] {
  const scopes = [
    ...new Set(
      value
        .toLowerCase()
        .split(',')
        .map((part) => part.trim()),
    ),
  ]
  const level = ADMIN_LEVELS.find((name) => name === scopes[0])
  if (level !== undefined && scopes.length === 1) return level === 'none' ? '' : level
  if (ADMIN_LEVELS.some((name) => scopes.includes(name)))
    throw new UsageError('--admin takes either read, write or a list of scopes, not a mixture')
  const error = scopes.map(validateAdminScope).find(Boolean)
  if (error !== undefined) throw new UsageError(`--admin: ${error}`)
  return scopes
}

/** Warns of flags that do not give the admin access that they appear to. */
function findAdminWarning(flags: ConfigOf<typeof tokenFlags>): string | undefined {
  const admin = parseAdminFlag(flags.admin)
  if (typeof admin !== 'string') {
    const uselessScopes = flags.tenant === '' ? '' : admin.filter(isClusterWideScope).join(', ')
    return uselessScopes === '' ? undefined : `a token with --tenant cannot use ${uselessScopes}`
  }
  if (admin === '') return undefined
  const remedy = `list scopes, as in --admin endpoint:${admin} --tenant <id>`
  if (flags.tenant !== '')
    return `the admin port rejects --admin ${admin} with --tenant; instead, ${remedy}`
  if (flags.user === '' && ENDPOINT_FLAGS.every((name) => flags[name].length === 0))
    return undefined
  return `an endpoint list does not limit --admin ${admin}; to limit admin access, ${remedy}`
}

/**
 * Warns if the token may connect to endpoints that the flags do not name. Any of them can be a
 * network service, whose fixed target is not checked against the token's targets.
 */
function findTargetsWarning(flags: ConfigOf<typeof tokenFlags>): string | undefined {
  const { targets, endpoints, connect } = flags
  if (targets.length === 0) return undefined
  const patterns = connect.length > 0 ? connect : endpoints
  const wildcards = patterns.filter((pattern) => pattern.endsWith('*'))
  if (wildcards.length === 0) return undefined
  return (
    'the token can connect to every endpoint and network service that matches ' +
    `${wildcards.join(' or ')}, even one whose address is not in --targets; to prevent that, ` +
    "list only the network's endpoint in --connect"
  )
}

function parseShareLinkUrl(input: string): URL {
  const url = URL.canParse(input) ? new URL(input) : undefined
  const isLocalHttpUrl = url?.protocol === 'http:' && url.hostname.endsWith('.localhost')
  if (url === undefined || !(url.protocol === 'https:' || isLocalHttpUrl)) {
    throw new UsageError('--link must be an https URL, such as https://shop.piko.example.com/')
  }
  if (url.searchParams.has(SHARE_LINK_PARAMETER))
    throw new UsageError('--link is already a share link')
  return url
}

function toShareLinkClaims(
  claims: ReturnType<typeof buildClaims>,
  flags: ConfigOf<typeof tokenFlags>,
  url: URL,
) {
  if (flags.expiresInMs === 0)
    throw new UsageError('a share link must expire: --expires-in cannot be 0')
  const { piko } = claims as { piko?: object }
  const [connect, ...otherIds] = new Set(flags.connect)
  const scope = { connect, ...omitEmpty({ also_connect: otherIds }), link: url.hostname }
  const linkClaims = { ...claims, piko: { ...piko, ...scope } }
  if (readLink(linkClaims) !== undefined) return linkClaims
  throw new UsageError(
    `a share link is for one host name and 1 to ${SHARE_LINK_ENDPOINTS_MAX} endpoints: list them ` +
      'in --connect without wildcards, and grant no other permissions',
  )
}

function withToken(url: URL, token: string): string {
  if (token.length > SHARE_LINK_CHARACTERS_MAX) {
    throw new UsageError(
      `a link's token must be at most ${SHARE_LINK_CHARACTERS_MAX} characters long`,
    )
  }
  url.search += `${url.search === '' ? '' : '&'}${SHARE_LINK_PARAMETER}=${token}`
  return url.href
}

function omitEmpty(values: Readonly<Record<string, object | string>>): Record<string, unknown> {
  const isNonEmpty = (value: object | string) => Object.keys(value).length > 0
  return Object.fromEntries(Object.entries(values).filter(([, value]) => isNonEmpty(value)))
}

const tokenInspectCommand = definePlainCommand({
  words: ['token', 'inspect'],
  arguments: '<token|file>',
  summary: "Show a token's claims and expiry",
  description:
    'Accepts a token, a share link, or a file containing either. Given a key, it also ' +
    "verifies the signature. The piko claim holds the token's permissions.",
  examples: [
    'piko token inspect /run/secrets/piko-token',
    'piko token inspect agent.token --key-file signing.pem',
  ],
  flags: section({
    ...withFileVariant(
      'key',
      secret({
        ifEmpty: 'refused',
        help: 'Verification key: PEM, a key set (JWKS) or an HMAC secret.',
      }),
    ),
    output: choice(['yaml', 'json', 'table'], { help: 'Output format.' }),
  }),
  async run({ flags, positionals, context }) {
    // Hide the token from the process title, which any user on the host can read.
    context.setTitle?.('piko token inspect')
    const token = readTokenArgument(positionals[0] as string)
    const { reportToken } = await import('../tokens/token-report.ts')
    warnAboutSecret(flags.key.reveal(), context)
    const report = await reportToken(token, flags.key.reveal(), Date.now())
    const { claims, ...details } = report
    const rows = Object.entries({ ...details, ...claims }).map(([name, value]) => [
      name,
      typeof value === 'string' ? value : JSON.stringify(value),
    ])
    const document = { value: report, headings: ['NAME', 'VALUE'], rows: rows }
    context.print(renderStatus(document, flags.output))
    return ExitCode.ok
  },
})

const TOKEN_PATTERN = /^[\w-]+\.[\w-]+\.[\w-]*$/

/** Extracts the token from the argument, which may be a token, a share link or a file path. */
function readTokenArgument(argument: string): string {
  const content = readValueFile(argument)
  const input = normalizeToken('text' in content ? content.text : argument)
  const linkToken = URL.canParse(input)
    ? new URL(input).searchParams.get(SHARE_LINK_PARAMETER)
    : null
  if (linkToken !== null) return linkToken
  if ('text' in content || TOKEN_PATTERN.test(input)) return input
  throw new UsageError('the argument is neither a token nor the path of a file containing one')
}

export const COMMANDS: readonly Command[] = [tokenCreateCommand, tokenInspectCommand]

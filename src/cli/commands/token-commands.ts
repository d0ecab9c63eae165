import { randomUUID } from 'node:crypto'
import { LINK_CHARACTERS_MAX, LINK_PARAMETER, readLink } from '../../auth/link-claim.ts'
import { orFile } from '../../config/schema/file-fields.ts'
import { duration } from '../../config/schema/number-fields.ts'
import { readValueFile } from '../../config/schema/secret-file.ts'
import { type ConfigOf, list, section } from '../../config/schema/section.ts'
import { choice, secret, text } from '../../config/schema/text-fields.ts'
import { allowList } from '../../net/limits/allow-settings.ts'
import { bareToken } from '../../std/key-text.ts'
import { definePlainCommand } from '../command.ts'
import type { Command } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { renderStatus } from '../status/status-output.ts'
import { UsageError } from '../usage.ts'

const tokenFlags = section({
  ...orFile(
    'key',
    secret({
      ifEmpty: 'harmless',
      help: 'Key that signs the token: a private key in PEM, or an HMAC secret.',
    }),
  ),
  sub: text({
    ifEmpty: 'refused',
    help: 'Subject: the device, customer or person that gets the token.',
  }),
  expiresInMs: duration({
    default: '24h',
    max: '87600h',
    help: 'How long the token is valid. 0 is without end.',
  }),
  endpoints: list({
    ifEmpty: 'refused',
    help: 'Endpoints that it permits, or beginnings of them with an asterisk.',
  }),
  listen: list({
    ifEmpty: 'refused',
    help: 'Endpoints that it may register for, instead of --endpoints.',
  }),
  connect: list({
    ifEmpty: 'refused',
    help: 'Endpoints that it may send requests to, instead of --endpoints.',
  }),
  link: text({
    ifEmpty: 'refused',
    help: 'URL of the one endpoint in --connect. Prints a link that opens it in a browser.',
  }),
  hosts: list({ ifEmpty: 'harmless', help: 'Hosts that listeners may claim with it.' }),
  targets: allowList({
    ifEmpty: 'refused',
    help: 'The only targets in the network of an agent that it may ask for. By default all.',
  }),
  admin: choice(['none', 'read', 'write'], { help: 'What it permits on the admin port.' }),
  tenant: text({ ifEmpty: 'refused', help: 'The only tenant that it is valid for.' }),
  audience: text({ ifEmpty: 'harmless', help: 'Claim aud, for ports with auth.audience.' }),
  issuer: text({ ifEmpty: 'harmless', help: 'Claim iss, for ports with auth.issuer.' }),
  jti: text({
    ifEmpty: 'harmless',
    help: 'Id by which the token can be revoked; by default a random one.',
  }),
})

const tokenCreate = definePlainCommand({
  words: ['token', 'create'],
  arguments: '',
  summary: 'Create a token for an agent, a client or an operator',
  description:
    'Signs a token with your key and prints it. "piko key generate" creates the key. Without ' +
    '--endpoints, --listen, --connect and --admin the token permits all endpoints.',
  examples: [
    'piko token create --key-file signing.pem --sub device-17 --endpoints orders',
    'piko token create --key-file admin.key --admin read --expires-in 1h',
    'piko token create --key-file signing.pem --connect shop --link https://shop.piko.example.com/',
  ],
  own: tokenFlags,
  async run({ own, context }) {
    if (!own.key.isSet) {
      throw new UsageError('a key is missing: give --key-file; "piko key generate" creates one')
    }
    const { readSigningKey, signToken } = await import('../tokens/signing-key.ts')
    const key = await readSigningKey(own.key.reveal())
    const claims = claimsOf(own, Date.now())
    if (own.link === '') context.print(`${await signToken(claims, key)}\n`)
    else {
      const url = linkUrl(own.link)
      context.print(`${withToken(url, await signToken(asLink(claims, own, url), key))}\n`)
    }
    return ExitCode.ok
  },
})

/** The claims in the order of RFC 7519; those without a value are left out. */
function claimsOf(own: ConfigOf<typeof tokenFlags>, nowMs: number) {
  const issuedAt = Math.floor(nowMs / 1_000)
  const { endpoints, listen, connect, hosts, targets, tenant, admin, expiresInMs } = own
  const piko = {
    endpoints,
    listen,
    connect,
    hosts,
    targets,
    admin: admin === 'none' ? '' : admin,
    tenant_id: tenant,
  }
  return {
    ...filled({ iss: own.issuer, sub: own.sub, aud: own.audience }),
    ...(expiresInMs > 0 && { exp: issuedAt + Math.ceil(expiresInMs / 1_000) }),
    iat: issuedAt,
    jti: own.jti === '' ? randomUUID() : own.jti,
    ...filled({ piko: filled(piko) }),
  }
}

function linkUrl(written: string): URL {
  const url = URL.canParse(written) ? new URL(written) : undefined
  const isLocal = url?.protocol === 'http:' && url.hostname.endsWith('.localhost')
  if (url === undefined || !(url.protocol === 'https:' || isLocal)) {
    throw new UsageError('--link must be an https URL, such as https://shop.piko.example.com/')
  }
  if (url.searchParams.has(LINK_PARAMETER)) throw new UsageError('--link is a link already')
  return url
}

function asLink(claims: ReturnType<typeof claimsOf>, own: ConfigOf<typeof tokenFlags>, url: URL) {
  if (own.expiresInMs === 0) throw new UsageError('a link must expire: --expires-in cannot be 0')
  const { piko } = claims as { piko?: object }
  const link = { ...claims, piko: { ...piko, connect: own.connect[0], link: url.hostname } }
  if (own.connect.length === 1 && readLink(link) !== undefined) return link
  throw new UsageError(
    'a link opens one endpoint at one host name: give --connect with that endpoint, no ' +
      'asterisk, and no other permission',
  )
}

function withToken(url: URL, token: string): string {
  if (token.length > LINK_CHARACTERS_MAX) {
    throw new UsageError(`a link's token has at most ${LINK_CHARACTERS_MAX} characters`)
  }
  url.search += `${url.search === '' ? '' : '&'}${LINK_PARAMETER}=${token}`
  return url.href
}

function filled(values: Readonly<Record<string, object | string>>): Record<string, unknown> {
  const isFilled = (value: object | string) => Object.keys(value).length > 0
  return Object.fromEntries(Object.entries(values).filter(([, value]) => isFilled(value)))
}

const tokenInspect = definePlainCommand({
  words: ['token', 'inspect'],
  arguments: '<token|file>',
  summary: 'Show what a token says, and until when it is valid',
  description:
    'Takes a token, a link or the file that holds it. With a key it checks the signature, too. ' +
    'The claim piko says what the token permits.',
  examples: [
    'piko token inspect /run/secrets/piko-token',
    'piko token inspect agent.token --key-file signing.pem',
  ],
  own: section({
    ...orFile(
      'key',
      secret({
        ifEmpty: 'refused',
        help: 'Key that verifies the token: in PEM, a key set (JWKS) or an HMAC secret.',
      }),
    ),
    output: choice(['yaml', 'json', 'table'], { help: 'Format of the output.' }),
  }),
  async run({ own, positionals, context }) {
    // Every user of the host can read the command line.
    context.rename?.('piko token inspect')
    const token = tokenOf(positionals[0] as string)
    const { reportToken } = await import('../tokens/token-report.ts')
    const report = await reportToken(token, own.key.reveal(), Date.now())
    const { claims, ...facts } = report
    const shown = Object.entries({ ...facts, ...claims }).map(([name, value]) => [
      name,
      typeof value === 'string' ? value : JSON.stringify(value),
    ])
    const document = { value: report, headings: ['NAME', 'VALUE'], rows: shown }
    context.print(renderStatus(document, own.output))
    return ExitCode.ok
  },
})

const TOKEN = /^[\w-]+\.[\w-]+\.[\w-]*$/

/** The argument, or the content of the file that it names. */
function tokenOf(argument: string): string {
  const content = readValueFile(argument)
  const written = bareToken('text' in content ? content.text : argument)
  const inLink = URL.canParse(written) ? new URL(written).searchParams.get(LINK_PARAMETER) : null
  if (inLink !== null) return inLink
  if ('text' in content || TOKEN.test(written)) return written
  throw new UsageError(`this is neither a token nor the path of a file with one`)
}

export const COMMANDS: readonly Command[] = [tokenCreate, tokenInspect]

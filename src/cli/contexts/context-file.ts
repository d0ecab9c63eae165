import { existsSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import type { Environment } from '#io/config/read/expand-env.ts'
import { readText } from '#io/config/schema/read-text.ts'
import type { ClientTlsSettings } from '#io/net/tls/client-tls-files.ts'
import { shapeValidator, tryParseJson } from '#std/shape.ts'
import { UsageError } from '#io/command/usage.ts'

/** A URL and the credentials that `piko login` verified for it. Empty strings mean unset. */
export interface Login {
  readonly url: string
  readonly token: string
  readonly tenantId: string
  readonly tls: ClientTlsSettings
  /** The URL of the node's proxy port, if the node published it. */
  readonly proxyUrl?: string | undefined
  /** Set if `token` comes from an OpenID provider. */
  readonly oidc?: ProviderSession
}

export interface ProviderSettings {
  readonly issuer: string
  readonly clientId: string
  readonly clientSecret?: string | undefined
  readonly audience: string
}

/** What is needed to refresh a provider's token. Times are Unix times by this machine's clock. */
export interface ProviderSession extends ProviderSettings {
  /** Empty if the provider issued none, or has rejected it. */
  readonly refreshToken: string
  readonly receivedAtMs: number
  readonly expiresAtMs: number
}

export type LoginKind = 'admin' | 'endpoint'

/** The logins for one cluster. */
export interface SavedContext extends Readonly<Partial<Record<LoginKind, Login>>> {
  readonly name: string
}

export interface ContextFile {
  /** The name of the current context, or '' if there is none. */
  readonly current: string
  readonly contexts: readonly SavedContext[]
}

/** Returns the file's path, or undefined if the environment names no config directory. */
export function getContextPath(env: Environment, platform = process.platform): string | undefined {
  const { XDG_CONFIG_HOME = '', APPDATA = '', HOME = '' } = env
  const inHome = join(HOME, platform === 'darwin' ? 'Library/Application Support' : '.config')
  const directory = [XDG_CONFIG_HOME, platform === 'win32' ? APPDATA : inHome].find(isAbsolute)
  return directory && join(directory, 'piko', 'contexts.json')
}

/** Reads the saved contexts. Throws if the file is damaged, so that it is never overwritten. */
export function readContexts(env: Environment): ContextFile {
  const path = getContextPath(env)
  if (path === undefined || !existsSync(path)) return { current: '', contexts: [] }
  const content = readText(path)
  const file = 'text' in content ? tryParseJson(content.text) : undefined
  if (isContextFile(file)) return file
  const damage = file === undefined ? 'is not valid JSON' : 'has a missing or invalid property'
  throw new UsageError(
    `${path} ${'refused' in content ? content.refused : damage}; the file was not changed: ` +
      'repair it, or move it away and run piko login again',
  )
}

export function getCurrentContext({ current, contexts }: ContextFile): SavedContext | undefined {
  return contexts.find(({ name }) => name === current)
}

const asFile = shapeValidator({ current: 'text', contexts: 'list' })
const asContext = shapeValidator({ name: 'text', admin: 'object?', endpoint: 'object?' })
const asLogin = shapeValidator({
  url: 'text',
  token: 'text',
  tenantId: 'text',
  tls: 'object',
  proxyUrl: 'text?',
  oidc: 'object?',
})
const asSession = shapeValidator({
  issuer: 'text',
  clientId: 'text',
  clientSecret: 'text?',
  audience: 'text',
  refreshToken: 'text',
  receivedAtMs: 'integer',
  expiresAtMs: 'integer',
})
const asTls = shapeValidator({
  cert: 'text',
  key: 'text',
  rootCas: 'text',
  serverName: 'text',
  insecureSkipVerify: 'boolean',
})

function isContextFile(value: unknown): value is ContextFile {
  const file = asFile(value)
  if (file === undefined) return false
  const contexts = file.contexts.map(asContext)
  return (
    contexts.every((saved) => saved && [saved.admin, saved.endpoint].every(isOptionalLogin)) &&
    (file.current === '' || contexts.some((saved) => saved?.name === file.current))
  )
}

function isOptionalLogin(value: unknown): boolean {
  const login = asLogin(value)
  if (login === undefined) return value === undefined
  const { url, proxyUrl = url, tls, oidc } = login
  if (oidc !== undefined && asSession(oidc) === undefined) return false
  return URL.canParse(url) && URL.canParse(proxyUrl) && asTls(tls) !== undefined
}

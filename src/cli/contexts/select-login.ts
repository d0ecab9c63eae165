import { yamlName } from '#io/config/schema/names.ts'
import { SecretText } from '#io/config/schema/secret-text.ts'
import type { ValueSources } from '#io/config/schema/setting-values.ts'
import type { ClientTlsSettings } from '#io/net/tls/client-tls-files.ts'
import type { CommandContext } from '#io/command/command.ts'
import { getCurrentContext, type LoginKind, readContexts } from './context-file.ts'

/** The parts of a command's invocation that decide whether a context applies. */
export interface ContextInvocation<Config> {
  readonly config: Config
  readonly context: CommandContext
  readonly source: { readonly valueSources: ValueSources }
}

/** The settings and variables that take precedence over each kind of login. */
export const OVERRIDES = {
  admin: { url: 'server.url', prefix: '', variables: ['PIKO_ADMIN_URL', 'PIKO_ADMIN_TOKEN'] },
  endpoint: { url: 'connect.url', prefix: 'connect.', variables: ['PIKO_URL', 'PIKO_TOKEN'] },
} as const

/** Whether a saved login or a variable may send commands to a node other than the default. */
export function hasOtherTarget(env: CommandContext['env']): boolean {
  if (env['PIKO_URL'] || env['PIKO_ADMIN_URL']) return true
  try {
    return getCurrentContext(readContexts(env)) !== undefined
  } catch {
    // An explicit URL also bypasses a contexts file that cannot be read.
    return true
  }
}

/**
 * Returns the current context's login, unless a flag, file or variable sets a URL or token. A saved
 * token therefore only goes to its own URL, and no other token does. Explicit TLS settings override
 * the saved ones.
 */
export function selectLogin(
  kind: LoginKind,
  { context: { env }, source }: ContextInvocation<unknown>,
  tls: ClientTlsSettings,
) {
  const { url, prefix, variables } = OVERRIDES[kind]
  const isSet = (path: string) => (source.valueSources.get(path) ?? 'default') !== 'default'
  if ([url, `${prefix}token`, `${prefix}token_file`].some(isSet)) return undefined
  if (variables.some((name) => env[name])) return undefined
  const file = readContexts(env)
  const login = getCurrentContext(file)?.[kind]
  if (login === undefined) return undefined
  const explicitTls = Object.entries(tls).filter(([key]) => isSet(`${prefix}tls.${yamlName(key)}`))
  return {
    contextName: file.current,
    url: login.url,
    proxyUrl: login.proxyUrl ?? login.url,
    token: new SecretText(login.token),
    tenantId: login.tenantId,
    tls: { ...login.tls, ...Object.fromEntries(explicitTls) },
  }
}

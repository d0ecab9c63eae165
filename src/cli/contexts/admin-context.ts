import type { AdminConfig } from '../api/settings.ts'
import { getCurrentContext, readContexts } from './context-file.ts'
import { type ContextInvocation, selectLogin } from './select-login.ts'

/** Applies the current context's admin login, unless the invocation has its own URL or token. */
export function withAdminContext<C extends AdminConfig>(invocation: ContextInvocation<C>): C {
  const { config } = invocation
  const login = selectLogin('admin', invocation, config.tls)
  if (login === undefined) {
    warnIfLoginUnused(invocation)
    return config
  }
  const { url, token, tls } = login
  return { ...config, server: { ...config.server, url }, token, tls }
}

type AdminInvocation = ContextInvocation<AdminConfig>

/**
 * Prints a notice if a command falls back to the default URL although another one is saved, or
 * calls the saved URL without any token.
 */
function warnIfLoginUnused(invocation: AdminInvocation): void {
  const { config, context } = invocation
  const { url } = config.server
  const urlOverride = getUrlOverride(invocation)
  const isDefaultUrl = urlOverride === undefined
  const cause = `a command with ${urlOverride ?? 'its own token'}`
  const warn = (text: string) => context.warn(`piko: warning: ${text}\n`)
  try {
    const file = readContexts(context.env)
    const { name, admin } = getCurrentContext(file) ?? {}
    const ignored = `${cause} ignores context "${name}", and calls ${url}`
    if (admin === undefined) {
      const reason = name ? `context "${name}" has no admin login` : 'no context is selected'
      if (isDefaultUrl && file.contexts.length > 0)
        warn(`${reason}, so this command calls ${url}; see piko context list`)
    } else if (toComparableUrl(admin.url) !== toComparableUrl(url)) {
      if (isDefaultUrl) warn(`${ignored} instead of ${admin.url}`)
    } else if (!config.token.isSet && admin.token !== '') warn(`${ignored} without the saved token`)
  } catch {
    // A damaged file must not break a command that does not use it.
  }
}

function getUrlOverride({ context, source }: AdminInvocation): string | undefined {
  if (context.env['PIKO_ADMIN_URL']) return 'PIKO_ADMIN_URL'
  return source.valueSources.get('server.url') === 'default' ? undefined : '--url'
}

function toComparableUrl(url: string): string {
  return new URL(url).href.replace(/127\.0\.0\.1|\[::1\]/, 'localhost').replace(/\/+$/, '')
}

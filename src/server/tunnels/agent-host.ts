import { type AuthConfig, isAuthEnabled } from '../../auth/settings.ts'
import type { Diagnostic } from '../../config/schema/section.ts'
import { hostNameOf } from '../../std/host-name.ts'

/** The settings that decide whether agents may register at the proxy port. */
interface AgentHostSettings {
  readonly proxy: { readonly hosts: readonly { readonly host: string }[] }
  readonly upstream: {
    readonly shareProxyPort: boolean
    readonly publicUrl: string
    readonly auth: AuthConfig
    readonly tenants: readonly unknown[]
    readonly tls: { readonly clientCas: string }
  }
}

/**
 * The host under which agents register at the proxy port; undefined when they do not. The settings
 * in force may have mistakes that the file has not: keys do not change in a running process.
 */
export function agentHostOf(settings: AgentHostSettings): string | undefined {
  const { shareProxyPort, publicUrl } = settings.upstream
  const isShared = shareProxyPort && [...agentHostMistakes(settings)].length === 0
  return isShared ? hostOf(publicUrl) : undefined
}

/** The reasons why `upstream.share_proxy_port` is refused. */
export function* agentHostMistakes({ proxy, upstream }: AgentHostSettings): Iterable<Diagnostic> {
  if (!upstream.shareProxyPort) return
  const host = hostOf(upstream.publicUrl)
  if (host === '' || host.includes('*')) {
    yield mistake('needs upstream.public_url with one host, such as https://piko.example.com')
  } else if (proxy.hosts.some((rule) => rule.host === host)) {
    yield mistake(`keeps ${host} for agents: remove it from proxy.hosts`)
  }
  if (!isAuthEnabled(upstream.auth) && upstream.tenants.length === 0) {
    yield mistake('needs keys in upstream.auth: every client could register as an upstream')
  }
  if (upstream.tls.clientCas !== '') {
    yield mistake('would let agents in without the certificates of upstream.tls.client_cas')
  }
}

function mistake(text: string): Diagnostic {
  return { at: 'upstream', text: `upstream.share_proxy_port ${text}` }
}

function hostOf(url: string): string {
  return url === '' ? '' : hostNameOf(new URL(url).hostname)
}

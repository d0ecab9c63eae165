import { shellQuote } from '#std/shell-quote.ts'
import type { NodeIdentity, SummarySettings } from './node-summary.ts'
import { listPortAuthSettings } from './port-exposure.ts'

/**
 * Formats the start screen of `piko server --dev`, which ends with the command to run next.
 * `hasOtherTarget` is true if a login or variable would send that command to another node.
 */
export function formatDevSummary(
  { version, addresses, urls }: NodeIdentity,
  settings: SummarySettings,
  hasOtherTarget: boolean,
): string {
  const formatUrlFlag = (url: string, defaultPort: number): string =>
    url === `http://127.0.0.1:${defaultPort}` && !hasOtherTarget ? '' : ` --url ${shellQuote(url)}`
  const upstreamFlag = formatUrlFlag(urls.upstream, 8_001)
  const [instruction, command] =
    listPortAuthSettings(settings, 'upstream').length > 0
      ? ['Connect an agent from another terminal, adding its credentials', 'agent http my-app']
      : ['Share a local web server from another terminal', 'http']
  return [
    `Piko ${version} in development mode. Only this machine can connect.`,
    '',
    ...(settings.admin.ui ? [`Dashboard  ${urls.admin}/ui/`] : []),
    `CLI        piko status${formatUrlFlag(urls.admin, 8_002)}`,
    `Ports      ${addresses.proxy.port} for clients, ${addresses.upstream.port} for agents`,
    '',
    `${instruction}:`,
    `  piko ${command} 3000${upstreamFlag}`,
    '',
  ].join('\n')
}

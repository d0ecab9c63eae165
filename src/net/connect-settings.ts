import { orFile } from '../config/schema/file-fields.ts'
import { duration } from '../config/schema/number-fields.ts'
import { secret, url } from '../config/schema/text-fields.ts'
import { clientTlsSection } from './tls/settings.ts'

/**
 * The settings of a connection to a port of Piko. `again` is the sentence about retries in the help
 * of the timeout.
 */
export function connectFields(again: string) {
  return {
    ...orFile(
      'token',
      secret({
        basic: true,
        variable: 'PIKO_TOKEN',
        sentTo: 'PIKO_URL',
        help: 'Token to authenticate with.',
        reload: true,
      }),
    ),
    timeoutMs: duration({
      default: '30s',
      required: true,
      help: `How long one attempt to connect may take. ${again}`,
    }),
    proxyUrl: url({
      help:
        'HTTP proxy to connect through, by CONNECT: http://user:password@proxy:3128, or https. ' +
        'Default: that of the environment variables HTTPS_PROXY (for https URLs), HTTP_PROXY or ' +
        'ALL_PROXY. Hosts in NO_PROXY are reached without it.',
    }),
    tls: clientTlsSection('Piko'),
  }
}

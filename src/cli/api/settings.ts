import { withFileVariant } from '#io/config/schema/file-fields.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import type { ConfigOf } from '#io/config/schema/section.ts'
import { clientTlsSection } from '#io/net/tls/settings.ts'
import { choice, bearerToken, text, url } from '#io/config/schema/text-fields.ts'

const adminPortFields = {
  server: section(
    {
      url: url({
        variable: 'PIKO_ADMIN_URL',
        default: 'http://localhost:8002',
        required: true,
        help:
          'Admin port of any node, instead of the one saved by "piko login". The HTTPS_PROXY, ' +
          'HTTP_PROXY and NO_PROXY environment variables select the HTTP proxy.',
      }),
    },
    { help: 'The node to query.' },
  ),
  ...withFileVariant(
    'token',
    bearerToken({
      variable: 'PIKO_ADMIN_TOKEN',
      sentTo: 'PIKO_ADMIN_URL',
      help: 'Token for an admin port that requires one.',
    }),
  ),
  tls: clientTlsSection('the admin port'),
}

const OUTPUT_FORMATS = ['table', 'wide', 'json', 'yaml'] as const
const OUTPUT_HELP = 'Output format. wide is a table with all columns and timestamps.'

/** Settings for status commands that query a single node. */
export const statusConfig = section({
  ...adminPortFields,
  forward: text({
    ifEmpty: 'harmless',
    help: 'Forward the request to the node with this id.',
  }),
  output: choice(OUTPUT_FORMATS, { default: 'yaml', help: OUTPUT_HELP }),
})

/** Settings for commands that use the admin API, where any node responds for the whole cluster. */
export const resourceConfig = section({
  ...adminPortFields,
  output: choice(OUTPUT_FORMATS, { default: 'table', help: OUTPUT_HELP }),
})

/** The flags of `cluster nodes`. */
export const nodeFilterFlags = section({
  status: choice(['all', 'active', 'unreachable', 'left'], {
    default: 'all',
    help: 'Show only the nodes with this status.',
  }),
})

/** The flags of `upstream endpoints` and `proxy endpoints`. */
export const endpointDetailFlags = section({
  verbose: flag({
    help: "Show each upstream's address, affinity and fraction of requests.",
  }),
})

export type StatusConfig = ConfigOf<typeof statusConfig>
/** The node to query, and how to connect to it. */
export type AdminConfig = Omit<ApiConfig, 'output'>
/** The node to query, and optionally the node it should forward the request to. */
export type StatusTarget = Omit<StatusConfig, 'output'>
export type ApiConfig = ConfigOf<typeof resourceConfig>
export type OutputFormat = StatusConfig['output']

import { duration, flag, integer } from '#io/config/schema/number-fields.ts'
import { list, section } from '#io/config/schema/section.ts'
import type { ConfigOf } from '#io/config/schema/section.ts'
import { address, choice } from '#io/config/schema/text-fields.ts'
import { LOG_LEVELS } from '#io/log/logger.ts'

/** Defines the settings for one load balancer port. */
function port(defaultAddress: string, help: string) {
  return section({ bindAddr: address({ ifEmpty: 'harmless', default: defaultAddress, help }) })
}

/** The settings of `piko cluster demo`. */
export const testClusterConfig = section({
  nodes: integer({ default: 3, min: 1, max: 64, help: 'Number of nodes.' }),
  proxy: port('127.0.0.1:8000', 'Address that clients connect to.'),
  upstream: port('127.0.0.1:8001', 'Address that listeners connect to.'),
  admin: port('127.0.0.1:8002', 'Address for health checks, metrics and status.'),
  verbose: flag({ help: 'Show all node logs, not just warnings and errors.' }),
  log: section(
    {
      level: choice(LOG_LEVELS, {
        default: 'info',
        help: 'Minimum log level. debug also shows all node logs.',
      }),
      subsystems: list({
        ifEmpty: 'harmless',
        help: 'Log all messages from these subsystems, and show all node logs.',
      }),
    },
    { help: 'Node logging. After a reload, changes only apply to newly started nodes.' },
  ),
  gracePeriodMs: duration({
    default: '5s',
    required: true,
    max: '7s',
    help: 'How long requests in flight may take to finish when a node stops.',
  }),
})

export type TestClusterConfig = ConfigOf<typeof testClusterConfig>

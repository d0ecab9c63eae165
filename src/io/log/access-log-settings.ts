import { bytes, flag } from '../config/schema/number-fields.ts'
import { list, section } from '../config/schema/section.ts'
import { choice } from '../config/schema/text-fields.ts'
import { LOG_LEVELS } from './logger.ts'

/** The defaults of the access log settings that `connectionLogSection` lacks. */
export const REQUEST_LOG_DEFAULTS = {
  maxLineBytes: 16 * 1_024,
  requestHeaders: { allowList: [], blockList: [] },
  responseHeaders: { allowList: [], blockList: [] },
} as const

const headerFilter = (direction: string) =>
  section(
    {
      allowList: list({
        ifEmpty: 'harmless',
        help:
          `Allowlist of ${direction} headers to log; * logs all. If neither the allow list ` +
          'nor the block list is set, no headers are logged.',
      }),
      blockList: list({ ifEmpty: 'harmless', help: `Log all ${direction} headers except these.` }),
    },
    {
      *check({ allowList, blockList }) {
        if (allowList.length > 0 && blockList.length > 0) {
          yield 'cannot define both allow list and block list'
        }
      },
    },
  )

/** Settings for logging TCP connections. */
export const connectionLogSection = section(
  {
    level: choice(LOG_LEVELS, {
      default: 'info',
      help: 'Log level for connection open and close messages.',
    }),
    disable: flag({ help: 'Log connection open and close messages at debug level only.' }),
  },
  { off: 'disable' },
)

/** Access log settings, shared by every program that proxies requests. */
export const accessLogSection = section(
  {
    level: choice(LOG_LEVELS, {
      default: 'info',
      help: 'Log level for access logs. Server errors are logged at warn or above.',
    }),
    disable: flag({ help: 'Disable the access log.' }),
    maxLineBytes: bytes({
      default: '16KiB',
      min: 1_024,
      help: 'Maximum line length. Longer lines are written without their headers.',
    }),
    requestHeaders: headerFilter('request'),
    responseHeaders: headerFilter('response'),
  },
  { reload: true, off: 'disable' },
)

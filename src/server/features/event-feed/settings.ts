import { duration } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'

export const eventsSection = section(
  {
    settleMs: duration({
      default: '10s',
      max: '1h',
      help:
        'How long an endpoint must have no agents before it is reported as offline. Agents ' +
        'that reconnect within this time cause no event.',
    }),
  },
  {
    help:
      'Settings for cluster events, which are available through the API, `piko event list` ' +
      'and webhooks.',
  },
)

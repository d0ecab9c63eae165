import { flag } from '../../../config/schema/number-fields.ts'
import { section } from '../../../config/schema/section.ts'

export const sharingSection = section(
  {
    enabled: flag({
      reload: true,
      help:
        'Whether people with an account can share local ports. Reserves the endpoints ' +
        'public-*--* and private-*--* for accounts, and makes public-*--* public unless ' +
        'another access rule matches. Set it on every node.',
    }),
    httpOnly: flag({
      reload: true,
      help:
        'Whether the built-in rule for public-*--* admits only HTTP requests and WebSockets, ' +
        'and no raw TCP, TLS passthrough or agent network connections. Set it on every node.',
    }),
  },
  { help: 'Personal endpoints for developers.' },
)

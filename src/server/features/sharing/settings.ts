import { flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { validateDomain } from '#std/host-name.ts'

export const sharingSection = section(
  {
    enabled: flag({
      reload: true,
      help:
        'Whether people with an account can share local ports. Reserves the endpoints ' +
        'public-*--* and private-*--* for accounts, and makes public-*--* public unless ' +
        'another access rule matches. Set it on every node.',
    }),
    domain: text({
      ifEmpty: 'deliberate',
      check: (domain) => (domain === '' ? undefined : validateDomain(domain)),
      help:
        'Separate registered domain for shares, such as example-shares.com, which keeps them ' +
        'away from the cookies of other endpoints. Shares are then served only at its ' +
        'subdomains, and nothing else is. The scheme and port are those of proxy.public_url. ' +
        'Set it on every node.',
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

import type { IfEmpty } from '../../config/schema/field.ts'
import { integer } from '../../config/schema/number-fields.ts'
import { list } from '../../config/schema/section.ts'
import { text } from '../../config/schema/text-fields.ts'
import { isIpOrCidr } from './cidr-set.ts'

/**
 * Private and loopback CIDR ranges, typically used by load balancers, gateways and internal
 * clients.
 */
const PRIVATE_CIDRS = [
  '127.0.0.0/8',
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  '::1',
  'fc00::/7',
  'fe80::/10',
] as const

const NOT_A_CIDR = 'an item is not an IP address or CIDR range'

/** A setting that holds a list of IP addresses and CIDR ranges. */
export const cidrList = (options: {
  help: string
  ifEmpty: IfEmpty
  default?: readonly string[]
  reload?: boolean
}) =>
  list({
    of: text({
      ifEmpty: 'harmless',
      help: 'An IP address or CIDR range.',
      check: (cidr) => (isIpOrCidr(cidr) ? undefined : NOT_A_CIDR),
    }),
    ...options,
  })

/** The connection limit settings of a port. */
export const connectionLimitFields = {
  maxConnections: integer({
    default: 65_536,
    min: 0,
    reload: true,
    help:
      'Maximum open connections on the port; additional ones are closed immediately. 0 means ' +
      'no limit.',
  }),
  maxConnectionsPerAddress: integer({
    default: 4_096,
    min: 0,
    reload: true,
    help: 'Maximum open connections per client IP. 0 means no limit.',
  }),
  exempt: cidrList({
    ifEmpty: 'harmless',
    default: PRIVATE_CIDRS,
    reload: true,
    help:
      'IP addresses and CIDR ranges exempt from the per-IP limit, such as your load ' +
      'balancers. Defaults to the private ranges; a custom list replaces the defaults.',
  }),
}

/** The setting for how many `trusted_proxies` a request passes through. */
export const trustedHopsField = integer({
  default: 1,
  min: 1,
  max: 16,
  reload: true,
  help:
    'Number of trusted proxies (see trusted_proxies) that each request passes through, such ' +
    'as 2 for a CDN in front of a load balancer. To find the client IP, Piko reads at most ' +
    'this many X-Forwarded-For entries, starting from the right.',
})

import { list } from '../../config/schema/section.ts'
import { text } from '../../config/schema/text-fields.ts'
import { isHostPattern } from './host-allow-list.ts'
import { isOriginPattern } from './origin-check.ts'

/** A setting that lists the cross-site origins allowed to open WebSockets to a port. */
export const allowedOrigins = (action: string) =>
  list({
    ifEmpty: 'harmless',
    of: text({
      ifEmpty: 'harmless',
      help: 'An allowed origin.',
      allowed: 'scheme://host or scheme://host:port, as in https://app.example.com, or *',
      check: (origin) => (isOriginPattern(origin) ? undefined : 'not a valid origin'),
    }),
    reload: true,
    help:
      `Origins that may ${action}, such as https://app.example.com; * allows any origin. ` +
      'Same-origin pages are always allowed. So are non-browser clients, which send no ' +
      'Origin header.',
  })

/** A setting that lists the allowed Host values of a port. */
export const hostNames = (options: { help: string }) =>
  list({
    of: text({
      ifEmpty: 'harmless',
      help: 'An allowed host name.',
      allowed: 'a host name such as piko.example.com, .example.com for all its subdomains, or *',
      check: (name) => (isHostPattern(name) ? undefined : 'not a valid host name'),
    }),
    ifEmpty: 'harmless',
    reload: true,
    ...options,
  })

/** An origin that is also a CSP host-source. That grammar has no IPv6 addresses or Unicode. */
const FRAME_ANCESTOR = /^https?:\/\/(?:\*\.)?[a-z\d-]+(?:\.[a-z\d-]+)*(?::\d{1,5})?$/i

/** A setting that lists the origins for a CSP `frame-ancestors` directive. */
export const frameAncestors = (options: { help: string }) =>
  list({
    of: text({
      ifEmpty: 'harmless',
      help: 'An origin that may embed the page.',
      allowed: 'an ASCII origin without a path, as in https://example.com or https://*.example.com',
      check: (origin) => (FRAME_ANCESTOR.test(origin) ? undefined : 'not a valid origin'),
    }),
    ifEmpty: 'harmless',
    ...options,
  })

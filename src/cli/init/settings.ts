import { path } from '../../config/schema/file-fields.ts'
import { type ConfigOf, section } from '../../config/schema/section.ts'
import { address, text, url } from '../../config/schema/text-fields.ts'
import { isHostOrWildcard } from '../../std/host-name.ts'
import { ipBytes } from '../../std/ip-address.ts'

/** The flags of `piko init`. Those with a dot are settings of the node, by the same names. */
export const initFlags = section({
  domain: text({
    required: true,
    check: domainMistake,
    help: 'Name at which agents connect, such as piko.example.com. Endpoints get names below it.',
  }),
  email: text({
    required: true,
    check: (email) =>
      /^[^\s@,?]+@[^\s@,?]+$/.test(email) ? undefined : 'email is not one mail address',
    help: 'Address at which the certificate authority can reach you.',
  }),
  dir: text({ default: 'piko', required: true, help: 'Directory for the files.' }),
  acme: section({
    directory: url({
      schemes: ['https'],
      help: "Directory of another certificate authority than Let's Encrypt.",
    }),
    rootCas: path({ help: 'PEM file with the authorities that signed that directory.' }),
    dns: section({
      hook: path({ help: 'Program that creates DNS records, for one wildcard certificate.' }),
    }),
  }),
  proxy: section({
    bindAddr: address({ default: ':443', help: 'Address for clients and agents.' }),
    redirectAddr: address({ default: ':80', help: 'Address that redirects to HTTPS.' }),
  }),
})

export type InitConfig = ConfigOf<typeof initFlags>

function domainMistake(domain: string): string | undefined {
  if (/(^|\.)localhost$/i.test(domain)) {
    return 'no authority certifies localhost; on your own machine, piko server needs no settings'
  }
  const isName =
    /^[a-z0-9-]+(\.[a-z0-9-]+)+$/i.test(domain) && isHostOrWildcard(domain.toLowerCase())
  if (isName && ipBytes(domain) === undefined) return undefined
  return 'domain must be a DNS name such as piko.example.com, without https://, * or a port'
}

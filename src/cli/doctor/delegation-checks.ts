import { Resolver } from 'node:dns/promises'
import type { CertificatesDocument } from '#server/features/acme/certificate-documents.ts'
import { describeError, errorCode } from '#std/errors.ts'
import type { Check } from './check.ts'

type Delegation = NonNullable<CertificatesDocument['delegations']>[number]
type DnsResolver = Pick<Resolver, 'resolveSoa' | 'resolveCname'>

/**
 * The contact mailbox (RNAME) in the SOA record that Piko nodes serve. It distinguishes a node from
 * a DNS provider's name server.
 */
const NODE_SOA_MAILBOX = 'nobody.invalid'
/**
 * DNS error codes that mean a name has no SOA record. `EBADRESP` means that the answer contained
 * only a CNAME. This happens when a name has no NS record and matches a wildcard CNAME record
 * instead.
 */
const NO_ZONE_CODES: ReadonlySet<string | undefined> = new Set(['ENOTFOUND', 'ENODATA', 'EBADRESP'])

/**
 * Checks the NS delegations for `acme.dns.bind_addr` as a CA would see them: this machine's
 * recursive resolver must be able to follow each delegation to a Piko node.
 */
export async function checkDelegations(
  delegations: readonly Delegation[],
  resolver: DnsResolver = new Resolver({ timeout: 5_000, tries: 2 }),
): Promise<Check[]> {
  return Promise.all(delegations.map(async (delegation) => checkDelegation(delegation, resolver)))
}

async function checkDelegation(delegation: Delegation, resolver: DnsResolver): Promise<Check> {
  const [zone, host] = [`_acme-challenge.${delegation.domain}`, delegation.name_server]
  const check = 'delegation'
  const failedCheck = (detail: string, advice: string): Check => {
    return { check, status: 'error', detail, advice }
  }
  const [alias] = await resolver.resolveCname(host).catch(() => [])
  if (alias !== undefined) {
    return failedCheck(
      `${host} is a CNAME for ${alias}, but an NS record must not point to a CNAME: ` +
        'resolvers may not follow it',
      'set both the NS record and acme.dns.name_server to a host that has an A or AAAA record',
    )
  }
  try {
    const { hostmaster } = await resolver.resolveSoa(zone)
    if (hostmaster === NODE_SOA_MAILBOX)
      return { check, status: 'ok', detail: `${zone} is delegated to a node` }
  } catch (error) {
    if (!NO_ZONE_CODES.has(errorCode(error))) {
      return failedCheck(
        `the DNS lookup of ${zone} failed on this machine: ` +
          (errorCode(error) ?? describeError(error)),
        `allow UDP and TCP traffic to reach the nodes on port 53 of ${host}, including ` +
          'through any load balancer',
      )
    }
  }
  return failedCheck(
    `${zone} is not delegated to the nodes`,
    `create the record ${zone}. NS ${host}.`,
  )
}

import { Resolver } from 'node:dns/promises'
import type { CertificatesDocument } from '../../server/features/acme/certificate-documents.ts'
import { describeError, errorCode } from '../../std/errors.ts'
import type { Check } from './check.ts'

type Delegation = NonNullable<CertificatesDocument['delegations']>[number]
type Lookups = Pick<Resolver, 'resolveSoa' | 'resolveCname'>

/** The mailbox in the SOA record of a node's name server. It tells that one from a provider's. */
const MAILBOX = 'nobody.invalid'
/**
 * The errors of a name without an SOA record. `EBADRESP` is an answer with a CNAME alone, which
 * the wildcard record gives to a name without an NS record.
 */
const NO_ZONE: ReadonlySet<string | undefined> = new Set(['ENOTFOUND', 'ENODATA', 'EBADRESP'])

/**
 * Checks the NS records of `acme.dns.bind_addr` as an authority meets them: a recursive resolver,
 * that of this machine, has to follow each to a node.
 */
export async function delegationChecks(
  delegations: readonly Delegation[],
  resolver: Lookups = new Resolver({ timeout: 5_000, tries: 2 }),
): Promise<Check[]> {
  return Promise.all(delegations.map(async (delegation) => checkOf(delegation, resolver)))
}

async function checkOf(delegation: Delegation, resolver: Lookups): Promise<Check> {
  const [zone, host] = [`_acme-challenge.${delegation.domain}`, delegation.name_server]
  const check = 'delegation'
  const failed = (detail: string, advice: string): Check => {
    return { check, status: 'error', detail, advice }
  }
  const [alias] = await resolver.resolveCname(host).catch(() => [])
  if (alias !== undefined) {
    return failed(
      `${host} is a CNAME for ${alias}, and resolvers need not follow one from an NS record`,
      `name a host with an A or AAAA record in the NS record, and in acme.dns.name_server`,
    )
  }
  try {
    const { hostmaster } = await resolver.resolveSoa(zone)
    if (hostmaster === MAILBOX) return { check, status: 'ok', detail: `${zone} leads to a node` }
  } catch (error) {
    if (!NO_ZONE.has(errorCode(error))) {
      return failed(
        `${zone} gets no answer here: ${errorCode(error) ?? describeError(error)}`,
        `let UDP and TCP reach the nodes at port 53 of ${host}, also through a load balancer`,
      )
    }
  }
  return failed(`${zone} is not delegated to the nodes`, `create the record ${zone}. NS ${host}.`)
}

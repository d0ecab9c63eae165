import { lookup } from 'node:dns/promises'
import { CidrSet } from '#io/net/limits/cidr-set.ts'
import { identifyError } from '#core/protocol/error-strings.ts'
import type { CertificatesDocument } from '#server/features/acme/certificate-documents.ts'
import type { AddressesDocument } from '#server/features/nodes/addresses.ts'
import { describeError, errorCode } from '#std/errors.ts'
import { parseIp } from '#std/ip-address.ts'
import { callApi } from '../api/admin-client.ts'
import type { AdminConfig } from '../api/settings.ts'
import type { Check } from './check.ts'
import { checkDelegations } from './delegation-checks.ts'

/** Resolves a host name to its addresses. Rejects if it has none. */
export type ResolveHost = (name: string) => Promise<readonly string[]>

/** A sample label substituted for `*` when resolving a wildcard. */
const SAMPLE_LABEL = 'piko-doctor'
const SHOWN_FINDINGS_MAX = 5

/** Address ranges that are not reachable from the Internet (RFC 6890). */
const PRIVATE_RANGES = new CidrSet([
  '10.0.0.0/8',
  '100.64.0.0/10',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '::1',
  'fc00::/7',
  'fe80::/10',
])

/** Checks the DNS records and automatic certificates of a cluster's public host names. */
export async function checkPublicHostnames(config: AdminConfig): Promise<Check[]> {
  // Ignore errors: the Go Piko lacks these routes, and other checks report an unreachable node.
  const get = async (path: string): Promise<unknown> =>
    callApi(config, { operation: `get ${path}`, method: 'GET', path }).catch(() => undefined)
  const addresses = (await get('addresses')) as AddressesDocument | undefined
  const certificates = (await get('certificates')) as CertificatesDocument | undefined
  const urls = [addresses?.upstream.url, addresses?.proxy.url].filter((url) => url !== undefined)
  if (addresses?.share_domain !== undefined) urls.push(`https://*.${addresses.share_domain}`)
  const resolve: ResolveHost = async (name) =>
    (await lookup(name, { all: true })).map(({ address }) => address)
  return [
    ...(await checkDnsRecords(urls, resolve)),
    ...(await checkDelegations(certificates?.delegations ?? [])),
    ...(certificates ? checkAcmeCertificates(certificates) : []),
  ]
}

/** Checks that the hosts of the public URLs resolve from this machine. */
export async function checkDnsRecords(
  urls: readonly string[],
  resolve: ResolveHost,
): Promise<Check[]> {
  const hosts = [...new Set(urls.map((url) => new URL(url).hostname))].filter(
    (host) => !/(^|\.)localhost$|^\[/.test(host) && parseIp(host) === undefined,
  )
  const checkHost = async (host: string): Promise<Check> => {
    try {
      const addresses = await resolve(host.replace('*', SAMPLE_LABEL))
      const isPrivate = addresses.every((address) => PRIVATE_RANGES.includes(address))
      const reachabilityNote = isPrivate ? ', which is not reachable from the Internet' : ''
      return {
        check: 'dns',
        status: 'ok',
        detail: `${host} resolves to ${addresses.join(', ')}${reachabilityNote}`,
      }
    } catch (error) {
      return {
        check: 'dns',
        status: 'error',
        detail:
          `${host} does not resolve on this machine: ` + (errorCode(error) ?? describeError(error)),
        advice: `create a DNS record for ${host} that points to the node or its load balancer`,
      }
    }
  }
  return Promise.all(hosts.map(checkHost))
}

/**
 * Checks the automatic certificates, if enabled. A name without a valid certificate is an error.
 */
export function checkAcmeCertificates({ directory, certificates }: CertificatesDocument): Check[] {
  if (directory === undefined) return []
  if (certificates.length === 0) {
    const advice = 'list public hosts in proxy.public_url or proxy.hosts, and connect an agent'
    return [
      {
        check: 'acme',
        status: 'warning',
        detail: 'no host names are configured for automatic certificates',
        advice,
      },
    ]
  }
  const findings = certificates.flatMap((certificate): Check[] => {
    const {
      name,
      state,
      expires = '',
      last_error: error,
      next_attempt: nextAttempt,
      revoked,
    } = certificate
    if (state === 'valid') return []
    if (state === 'pending') {
      return [
        { check: 'acme', status: 'warning', detail: `${name} is waiting for its certificate` },
      ]
    }
    if (state === 'ineligible') {
      return [{ check: 'acme', status: 'warning', detail: `${name}: ${error}` }]
    }
    const status = Date.parse(expires) > Date.now() && revoked === undefined ? 'warning' : 'error'
    const challengeHint = name.startsWith('*.')
      ? `check that the TXT records of _acme-challenge.${name.slice(2)} resolve publicly`
      : 'check that the name resolves to the nodes, and that port 443 is reachable from the ' +
        'Internet'
    const failureHint =
      identifyError(error ?? '').code === 'acme-challenge-failed'
        ? challengeHint
        : `check that the nodes can reach ${directory}, and read the CA's error`
    const remedy =
      state === 'deferred'
        ? 'set acme.dns to use one wildcard certificate for all endpoints'
        : failureHint
    const advice =
      nextAttempt === undefined ? remedy : `${remedy}; the next attempt is at ${nextAttempt}`
    const subject = revoked === undefined ? name : `${name}, whose certificate is revoked`
    return [{ check: 'acme', status, detail: `${subject}: ${error ?? state}`, advice }]
  })
  if (findings.length === 0) {
    return [{ check: 'acme', status: 'ok', detail: `valid certificates: ${certificates.length}` }]
  }
  const sortedFindings = findings.toSorted((a, b) => a.status.localeCompare(b.status))
  const detail = `${findings.length - SHOWN_FINDINGS_MAX} more; see piko certificate list`
  const overflowChecks: Check[] =
    sortedFindings.length > SHOWN_FINDINGS_MAX ? [{ check: 'acme', status: 'warning', detail }] : []
  return [...sortedFindings.slice(0, SHOWN_FINDINGS_MAX), ...overflowChecks]
}

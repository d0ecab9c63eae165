import { accessSync, constants, statSync } from 'node:fs'
import { withFileVariant, path } from '#io/config/schema/file-fields.ts'
import { duration, integer } from '#io/config/schema/number-fields.ts'
import { list, section, type ConfigOf, type Diagnostic } from '#io/config/schema/section.ts'
import { address, choice, secret, text, url } from '#io/config/schema/text-fields.ts'
import { checkCaFile } from '#io/net/tls/settings.ts'
import { normalizeHost, validateDomain } from '#std/host-name.ts'
import type { Delegation } from './name-server/challenge-zones.ts'
import { errorCode } from '#std/errors.ts'

const CHALLENGE_TYPES = ['dns-01', 'tls-alpn-01', 'http-01'] as const

export type ChallengeType = (typeof CHALLENGE_TYPES)[number]

const DNS_NAME = /^(?=.{1,254}$)(\w[\w-]{0,62}\.)+\w[\w-]{0,62}\.?$/

const rfc2136Section = section(
  {
    server: address({
      ifEmpty: 'harmless',
      help: 'Address of the primary name server, such as ns1.example.com:53.',
    }),
    zone: text({
      ifEmpty: 'harmless',
      help:
        'DNS zone in which to create the TXT records. By default Piko queries the name ' +
        'server for it.',
    }),
    keyName: text({ ifEmpty: 'harmless', help: 'Name of the TSIG key that signs the updates.' }),
    keyAlgorithm: choice(['hmac-sha256', 'hmac-sha384', 'hmac-sha512'], {
      help: 'Algorithm of the TSIG key.',
    }),
    ...withFileVariant(
      'keySecret',
      secret({
        ifEmpty: 'harmless',
        followsFile: true,
        help: 'Secret of the TSIG key, in base64.',
      }),
    ),
  },
  {
    help: 'A name server that accepts dynamic updates (RFC 2136), such as BIND, Knot or PowerDNS.',
    *check({ server, zone, keyName, keySecret }) {
      if (server === undefined) {
        if (zone !== '' || keyName !== '' || keySecret.isSet) yield '"server" is required'
        return
      }
      if (keyName === '') yield '"key_name" is required'
      if (!keySecret.isSet) yield '"key_secret" is required'
      else if (!/^[a-z\d+/]+={0,2}$/i.test(keySecret.reveal().trim())) {
        yield { at: 'keySecret', text: '"key_secret" must be base64-encoded' }
      }
    },
  },
)

/**
 * Matches a domain of letters, digits and hyphens that stays within 253 characters once
 * `_acme-challenge.` is prepended.
 */
function checkDnsDomain(name: string): string | undefined {
  return validateDomain(name.toLowerCase().replace(/\.$/, ''), { needsCertificate: true })
}

const dnsSection = section(
  {
    bindAddr: address({
      ifEmpty: 'harmless',
      help:
        'Listen address (UDP and TCP) of the built-in name server for dns-01, such as :53. ' +
        'An NS record must delegate _acme-challenge.<domain> to the nodes.',
    }),
    domains: list({
      ifEmpty: 'harmless',
      reload: true,
      of: text({ ifEmpty: 'harmless', check: checkDnsDomain, help: 'A domain.' }),
      help:
        'Domains whose dns-01 challenges the built-in name server answers. Requires ' +
        'bind_addr. If proxy.public_url has a wildcard, the default is the domain after the ' +
        '"*.". The default also includes sharing.domain. Domains that are not listed get a ' +
        'separate certificate for each host name.',
    }),
    nameServer: text({
      ifEmpty: 'harmless',
      reload: true,
      check: (name) => (name === '' ? undefined : checkDnsDomain(name)),
      help:
        'Host name of the built-in name server, as used in your NS records. It must not be a ' +
        'CNAME. Requires bind_addr. If proxy.public_url has a wildcard, the default is the ' +
        'domain after the "*.". Otherwise it is the first entry of "domains".',
    }),
    hook: path({
      ifEmpty: 'harmless',
      help: 'Program that creates and removes the TXT record of a challenge.',
    }),
    rfc2136: rfc2136Section,
    target: text({
      ifEmpty: 'harmless',
      check: (name) =>
        name === '' || DNS_NAME.test(name) ? undefined : '"target" must be a valid DNS name',
      help:
        'DNS name at which the TXT records are created when "hook" or "rfc2136" is used. Set ' +
        'this if your _acme-challenge names are CNAMEs that point to another name.',
    }),
    delayMs: duration({
      default: '30s',
      max: '10m',
      help: 'How long to wait for a new record to propagate to all name servers of its zone.',
    }),
  },
  {
    help:
      'How Piko creates the DNS records for dns-01 challenges. Required for wildcard ' +
      'certificates.',
    checkFiles: ({ hook }) => validateHook(hook),
    *check({ hook, rfc2136, target }) {
      if (target !== '' && hook === '' && rfc2136.server === undefined) {
        yield { at: 'target', text: '"target" requires "hook" or "rfc2136"' }
      }
      if (hook !== '' && rfc2136.server !== undefined)
        yield '"hook" and "rfc2136" are mutually exclusive'
    },
  },
)

function* validateHook(hook: string): Generator<Diagnostic> {
  if (hook === '') return
  try {
    if (!statSync(hook).isFile()) yield { at: 'hook', text: `the hook ${hook} is not a file` }
    accessSync(hook, constants.X_OK)
  } catch (error) {
    const reason =
      errorCode(error) === 'ENOENT' ? 'does not exist' : 'is not executable; run chmod +x on it'
    yield { at: 'hook', text: `the hook ${hook} ${reason}` }
  }
}

const externalAccountSection = section(
  {
    keyId: text({ ifEmpty: 'harmless', help: 'The key ID provided by the CA.' }),
    ...withFileVariant(
      'hmacKey',
      secret({
        ifEmpty: 'harmless',
        followsFile: true,
        help: 'The HMAC key provided by the CA, in base64url.',
      }),
    ),
  },
  {
    help: 'External account binding (EAB), for CAs that require an existing customer account.',
    *check({ keyId, hmacKey }) {
      if (keyId === '' && hmacKey.isSet) yield '"key_id" is required when "hmac_key" is set'
      if (keyId !== '' && !hmacKey.isSet) yield '"hmac_key" is required when "key_id" is set'
      if (hmacKey.isSet && !/^[\w+/-]+={0,2}$/.test(hmacKey.reveal().trim())) {
        yield { at: 'hmacKey', text: '"hmac_key" must be base64url-encoded' }
      }
    },
  },
)

/** The `acme` section of the server configuration. */
export const acmeSection = section(
  {
    email: text({
      ifEmpty: 'harmless',
      check: (email) =>
        /^([^\s@,?]+@[^\s@,?]+)?$/.test(email)
          ? undefined
          : '"email" must be a single email address',
      help: 'Contact email address for the CA.',
    }),
    directory: url({
      ifEmpty: 'harmless',
      default: 'https://acme-v02.api.letsencrypt.org/directory',
      schemes: ['https'],
      help: "The CA's ACME directory URL. By using it you agree to the CA's terms of service.",
    }),
    rootCas: path({
      ifEmpty: 'harmless',
      help:
        "PEM file with the root CAs used to verify the ACME server's certificate, instead of " +
        'the Node.js and system trust stores.',
    }),
    externalAccount: externalAccountSection,
    challenges: list({
      ifEmpty: 'harmless',
      of: choice(CHALLENGE_TYPES, { help: 'A challenge type.' }),
      help:
        'ACME challenge types to try, in order. If one fails, Piko tries the next. The ' +
        'default order is dns-01 (if acme.dns is set), tls-alpn-01, http-01 (if ' +
        'proxy.redirect_addr is set). If acme.dns.bind_addr is set, dns-01 comes last in the ' +
        'default order.',
    }),
    dns: dnsSection,
    resolver: address({
      ifEmpty: 'harmless',
      help:
        'DNS server that Piko polls after a failed validation, to retry as soon as the records ' +
        "change, such as 192.0.2.53:53. By default Piko queries the system's resolver and the " +
        "zone's authoritative servers.",
    }),
    profile: text({
      ifEmpty: 'harmless',
      help:
        "Certificate profile to request, such as Let's Encrypt's tlsserver or shortlived. " +
        "Must be listed in the CA's directory. By default the CA chooses.",
    }),
    preferredChain: text({
      ifEmpty: 'harmless',
      help:
        'Common name of the preferred root certificate, such as ISRG Root X2. If the CA ' +
        'offers no chain to that root, Piko uses the default chain.',
    }),
    weeklyBudget: integer({
      default: 40,
      min: 0,
      max: 100_000,
      help:
        'Maximum number of certificates for new host names that Piko orders per domain in 7 ' +
        'days. Once the limit is reached, orders for new endpoints are postponed. Renewals ' +
        "do not count. Let's Encrypt's own limit is 50.",
    }),
  },
  {
    help:
      'Automatic certificates (ACME) for the ports that have tls.acme enabled. These ' +
      'settings must be the same on all nodes.',
    checkFiles: ({ rootCas }) => checkCaFile(rootCas, 'root_cas'),
    *check({ directory, challenges, dns }) {
      if (directory === '') yield { at: 'directory', text: '"directory" is required' }
      if (challenges.includes('dns-01') && !hasDnsSolver(dns)) {
        yield {
          at: 'challenges',
          text: 'the dns-01 challenge requires dns.bind_addr, dns.hook or dns.rfc2136',
        }
      }
      if (dns.bindAddr !== undefined && (dns.hook !== '' || dns.rfc2136.server !== undefined)) {
        yield { at: 'dns', text: '"bind_addr" cannot be combined with "hook" or "rfc2136"' }
      }
      if (dns.bindAddr === undefined && (dns.domains.length > 0 || dns.nameServer !== '')) {
        yield { at: 'dns', text: '"domains" and "name_server" require "bind_addr"' }
      }
    },
  },
)

export type AcmeDnsConfig = ConfigOf<typeof dnsSection>

type PortSettings = Readonly<
  Record<'proxy' | 'upstream' | 'admin', { readonly tls: { readonly acme: boolean } }>
>

/** Whether any port on the node uses automatic certificates. */
export function usesAcme({ proxy, upstream, admin }: PortSettings): boolean {
  return proxy.tls.acme || upstream.tls.acme || admin.tls.acme
}

function hasDnsSolver({ bindAddr, hook, rfc2136 }: AcmeDnsConfig): boolean {
  return bindAddr !== undefined || hook !== '' || rfc2136.server !== undefined
}

/**
 * Returns the domains delegated to the built-in name server, or undefined if the server is disabled
 * or there is no domain.
 */
export function getDelegation({ acme, proxy, sharing }: NodeSettings): Delegation | undefined {
  if (acme.dns.bindAddr === undefined) return undefined
  const host = URL.canParse(proxy.publicUrl) ? normalizeHost(new URL(proxy.publicUrl).hostname) : ''
  const defaultDomains =
    host.startsWith('*.') && checkDnsDomain(host.slice(2)) === undefined ? [host.slice(2)] : []
  if (sharing.domain !== '') defaultDomains.push(sharing.domain)
  const domains = acme.dns.domains.length > 0 ? acme.dns.domains.map(normalizeHost) : defaultDomains
  const [firstDomain] = [...defaultDomains, ...domains]
  if (firstDomain === undefined) return undefined
  return {
    domains: [...new Set(domains)],
    nameServer: normalizeHost(acme.dns.nameServer) || firstDomain,
  }
}

/** Whether the node can publish the dns-01 TXT record for a host name or wildcard. */
export function canPublishTxt(config: NodeSettings, name: string): boolean {
  const domains = getDelegation(config)?.domains
  return domains?.includes(name.replace(/^\*\./, '')) ?? hasDnsSolver(config.acme.dns)
}

interface NodeSettings {
  readonly acme: { readonly dns: AcmeDnsConfig }
  readonly proxy: { readonly publicUrl: string }
  readonly sharing: { readonly domain: string }
  readonly stateDir: string
  readonly stateUrl: { readonly isSet: boolean }
  readonly cluster: {
    readonly join: readonly unknown[]
    readonly secret: { readonly isSet: boolean }
  }
}

/** Validates the settings outside the `acme` section that automatic certificates depend on. */
export function* validateAcme(config: PortSettings & NodeSettings): Generator<Diagnostic> {
  if (config.acme.dns.bindAddr !== undefined && getDelegation(config) === undefined) {
    const requirement = 'acme.dns.domains or a wildcard in proxy.public_url'
    yield { at: 'acme', text: `acme.dns.bind_addr requires ${requirement}` }
  }
  if (!usesAcme(config)) return
  const { stateDir, stateUrl, cluster } = config
  if (stateDir === '' && !stateUrl.isSet) {
    const reason = 'otherwise every restart would order all certificates again'
    yield { at: 'acme', text: `tls.acme requires state_dir or state_url: ${reason}` }
  }
  if (cluster.join.length > 0 && !cluster.secret.isSet) {
    const reason = 'nodes use the secret to share certificates and challenges'
    yield { at: 'acme', text: `tls.acme requires cluster.secret in a cluster: ${reason}` }
  }
}

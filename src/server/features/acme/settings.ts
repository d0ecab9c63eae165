import { accessSync, constants, statSync } from 'node:fs'
import { orFile, path } from '../../../config/schema/file-fields.ts'
import { duration, integer } from '../../../config/schema/number-fields.ts'
import { list, section, type ConfigOf, type Diagnostic } from '../../../config/schema/section.ts'
import { address, choice, secret, text, url } from '../../../config/schema/text-fields.ts'
import { unusableAuthorities } from '../../../net/tls/settings.ts'
import { hostNameOf } from '../../../std/host-name.ts'
import type { Delegation } from './name-server/challenge-zones.ts'
import { errorCode } from '../../../std/errors.ts'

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
      help: 'The zone that gets the records. By default the server is asked for it.',
    }),
    keyName: text({ ifEmpty: 'harmless', help: 'Name of the TSIG key that signs the updates.' }),
    keyAlgorithm: choice(['hmac-sha256', 'hmac-sha384', 'hmac-sha512'], {
      help: 'Algorithm of the key.',
    }),
    ...orFile(
      'keySecret',
      secret({ ifEmpty: 'harmless', followsFile: true, help: 'Secret of the key, in base64.' }),
    ),
  },
  {
    help: 'A name server that takes dynamic updates (RFC 2136), such as BIND, Knot or PowerDNS.',
    *check({ server, zone, keyName, keySecret }) {
      if (server === undefined) {
        if (zone !== '' || keyName !== '' || keySecret.isSet) yield 'missing server'
        return
      }
      if (keyName === '') yield 'missing key name'
      if (!keySecret.isSet) yield 'missing key secret'
      else if (!/^[a-z\d+/]+={0,2}$/i.test(keySecret.reveal())) {
        yield { at: 'keySecret', text: 'key secret is not base64' }
      }
    },
  },
)

/** Labels of letters, digits and hyphens. With `_acme-challenge.` it has at most 253 characters. */
const DOMAIN = /^(?=.{1,237}$)([a-z\d-]{1,63}\.)+(?!\d+$)[a-z\d-]{1,63}$/

function domainMistake(name: string): string | undefined {
  return DOMAIN.test(hostNameOf(name)) && !name.includes(':')
    ? undefined
    : `${name} is not a domain such as piko.example.com`
}

const dnsSection = section(
  {
    bindAddr: address({
      ifEmpty: 'harmless',
      help:
        'Address at which the node itself answers dns-01, over UDP and TCP, such as :53. An NS ' +
        'record must delegate _acme-challenge.<domain> to the nodes.',
    }),
    domains: list({
      ifEmpty: 'harmless',
      reload: true,
      of: text({ ifEmpty: 'harmless', check: domainMistake, help: 'A domain.' }),
      help:
        'With bind_addr: the domains that have this NS record; by default the domain below the ' +
        '* of proxy.public_url. Other domains get certificates by name.',
    }),
    nameServer: text({
      ifEmpty: 'harmless',
      reload: true,
      check: (name) => (name === '' ? undefined : domainMistake(name)),
      help:
        'With bind_addr: the host that the NS records name; by default the domain below the * ' +
        'of proxy.public_url, else the first of domains. It must not be a CNAME.',
    }),
    hook: path({
      ifEmpty: 'harmless',
      help: 'Program that creates and removes the TXT record of a challenge.',
    }),
    rfc2136: rfc2136Section,
    target: text({
      ifEmpty: 'harmless',
      check: (name) =>
        name === '' || DNS_NAME.test(name) ? undefined : 'target is not a DNS name',
      help:
        'The name at which hook or rfc2136 create the TXT records, if your _acme-challenge names ' +
        'are CNAME records that lead to it.',
    }),
    delayMs: duration({
      default: '30s',
      max: '10m',
      help: 'How long a new record takes to reach all name servers of its zone.',
    }),
  },
  {
    help: 'How Piko creates the DNS records of dns-01. A wildcard certificate needs it.',
    checkFiles: ({ hook }) => unusableHook(hook),
    *check({ hook, rfc2136, target }) {
      if (target !== '' && hook === '' && rfc2136.server === undefined) {
        yield { at: 'target', text: 'target needs hook or rfc2136' }
      }
      if (hook !== '' && rfc2136.server !== undefined) yield 'set hook or rfc2136, not both'
    },
  },
)

function* unusableHook(hook: string): Generator<Diagnostic> {
  if (hook === '') return
  try {
    if (!statSync(hook).isFile()) yield { at: 'hook', text: `the hook ${hook} is not a file` }
    accessSync(hook, constants.X_OK)
  } catch (error) {
    const reason = errorCode(error) === 'ENOENT' ? 'does not exist' : 'is not executable: chmod +x'
    yield { at: 'hook', text: `the hook ${hook} ${reason}` }
  }
}

const externalAccountSection = section(
  {
    keyId: text({ ifEmpty: 'harmless', help: 'Id of the key that the authority has given you.' }),
    ...orFile(
      'hmacKey',
      secret({ ifEmpty: 'harmless', followsFile: true, help: 'The key, in base64url.' }),
    ),
  },
  {
    help: 'External account binding, for authorities that know their customers.',
    *check({ keyId, hmacKey }) {
      if (keyId === '' && hmacKey.isSet) yield 'missing key id'
      if (keyId !== '' && !hmacKey.isSet) yield 'missing hmac key'
      if (hmacKey.isSet && !/^[\w+/-]+={0,2}$/.test(hmacKey.reveal())) {
        yield { at: 'hmacKey', text: 'hmac key is not base64url' }
      }
    },
  },
)

/** The section `acme` of a node's settings. */
export const acmeSection = section(
  {
    email: text({
      ifEmpty: 'harmless',
      check: (email) =>
        /^([^\s@,?]+@[^\s@,?]+)?$/.test(email) ? undefined : 'email is not one mail address',
      help: 'Address at which the authority can reach you.',
    }),
    directory: url({
      ifEmpty: 'harmless',
      default: 'https://acme-v02.api.letsencrypt.org/directory',
      schemes: ['https'],
      help: "URL of the authority's directory. Using it means that you agree to its terms.",
    }),
    rootCas: path({
      ifEmpty: 'harmless',
      help:
        'PEM file with the authorities that must have signed the certificate of the directory, ' +
        "instead of Node's own list and the system's.",
    }),
    externalAccount: externalAccountSection,
    challenges: list({
      ifEmpty: 'harmless',
      of: choice(CHALLENGE_TYPES, { help: 'A type of challenge.' }),
      help:
        'How Piko proves that it has a name; after a failure it tries the next. By default ' +
        'dns-01 if dns is set (last with dns.bind_addr), tls-alpn-01, and http-01 if ' +
        'proxy.redirect_addr is set.',
    }),
    dns: dnsSection,
    profile: text({
      ifEmpty: 'harmless',
      help:
        "The kind of certificate, among those that the directory lists, such as Let's Encrypt's " +
        'tlsserver or shortlived. By default the authority chooses.',
    }),
    preferredChain: text({
      ifEmpty: 'harmless',
      help:
        'Common name of the root that chains should lead to, such as ISRG Root X2. If the ' +
        'authority offers no such chain, Piko takes its default.',
    }),
    weeklyBudget: integer({
      default: 40,
      min: 0,
      max: 100_000,
      help:
        'How many new names below one domain get a certificate within 7 days; further names of ' +
        "endpoints wait. Let's Encrypt allows 50. Renewals do not count.",
    }),
  },
  {
    help: 'Automatic certificates (ACME) for the ports with tls.acme. All nodes need the same.',
    checkFiles: ({ rootCas }) => unusableAuthorities(rootCas, 'root_cas'),
    *check({ directory, challenges, dns }) {
      if (directory === '') yield { at: 'directory', text: 'missing directory' }
      if (challenges.includes('dns-01') && !hasDns(dns)) {
        yield { at: 'challenges', text: 'dns-01 needs dns.bind_addr, dns.hook or dns.rfc2136' }
      }
      if (dns.bindAddr !== undefined && (dns.hook !== '' || dns.rfc2136.server !== undefined)) {
        yield { at: 'dns', text: 'bind_addr cannot be combined with hook or rfc2136' }
      }
      if (dns.bindAddr === undefined && (dns.domains.length > 0 || dns.nameServer !== '')) {
        yield { at: 'dns', text: 'domains and name_server need bind_addr' }
      }
    },
  },
)

export type AcmeDnsConfig = ConfigOf<typeof dnsSection>

type Ports = Readonly<
  Record<'proxy' | 'upstream' | 'admin', { readonly tls: { readonly acme: boolean } }>
>

/** Whether a port of the node has automatic certificates. */
export function usesAcme({ proxy, upstream, admin }: Ports): boolean {
  return proxy.tls.acme || upstream.tls.acme || admin.tls.acme
}

function hasDns({ bindAddr, hook, rfc2136 }: AcmeDnsConfig): boolean {
  return bindAddr !== undefined || hook !== '' || rfc2136.server !== undefined
}

/** What the node's name server answers for; undefined without one, or without a domain. */
export function delegationOf({ acme, proxy }: NodeSettings): Delegation | undefined {
  if (acme.dns.bindAddr === undefined) return undefined
  const host = URL.canParse(proxy.publicUrl) ? hostNameOf(new URL(proxy.publicUrl).hostname) : ''
  const usual = host.startsWith('*.') && DOMAIN.test(host.slice(2)) ? [host.slice(2)] : []
  const domains = acme.dns.domains.length > 0 ? acme.dns.domains.map(hostNameOf) : usual
  const [first] = [...usual, ...domains]
  if (first === undefined) return undefined
  return { domains: [...new Set(domains)], nameServer: hostNameOf(acme.dns.nameServer) || first }
}

/** Whether the node can publish the record of dns-01 for a host name or a wildcard. */
export function canPublishTxt(config: NodeSettings, name: string): boolean {
  const domains = delegationOf(config)?.domains
  return domains?.includes(name.replace(/^\*\./, '')) ?? hasDns(config.acme.dns)
}

interface NodeSettings {
  readonly acme: { readonly dns: AcmeDnsConfig }
  readonly proxy: { readonly publicUrl: string }
  readonly stateDir: string
  readonly stateUrl: { readonly isSet: boolean }
  readonly cluster: {
    readonly join: readonly unknown[]
    readonly secret: { readonly isSet: boolean }
  }
}

/** Checks what automatic certificates need from the other settings of the node. */
export function* acmeMistakes(config: Ports & NodeSettings): Generator<Diagnostic> {
  if (config.acme.dns.bindAddr !== undefined && delegationOf(config) === undefined) {
    const needs = 'acme.dns.domains, or a proxy.public_url with *'
    yield { at: 'acme', text: `acme.dns.bind_addr needs ${needs}` }
  }
  if (!usesAcme(config)) return
  const { stateDir, stateUrl, cluster } = config
  if (stateDir === '' && !stateUrl.isSet) {
    const reason = 'each start would order all certificates again'
    yield { at: 'acme', text: `tls.acme needs state_dir or state_url: ${reason}` }
  }
  if (cluster.join.length > 0 && !cluster.secret.isSet) {
    const reason = 'nodes share certificates and challenges only with it'
    yield { at: 'acme', text: `tls.acme needs cluster.secret in a cluster: ${reason}` }
  }
}

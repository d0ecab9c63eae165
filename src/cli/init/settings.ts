import { path } from '#io/config/schema/file-fields.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import { type ConfigOf, section } from '#io/config/schema/section.ts'
import { address, choice, text, url } from '#io/config/schema/text-fields.ts'
import { cidrList } from '#io/net/limits/settings.ts'
import { validateDomain } from '#std/host-name.ts'
import type { HostPort } from '#std/host-port.ts'
import { validateImage } from './image-reference.ts'

const LABEL = '[a-z0-9]([a-z0-9-]*[a-z0-9])?'
const NAME = String.raw`(?=.{1,253}$)${LABEL}(\.${LABEL})*`
/** The name of a Kubernetes object: a lowercase DNS name. */
const OBJECT_NAME = new RegExp(`^${NAME}$`)
const GATEWAY = new RegExp(`^(${LABEL}/)?${NAME}(:[1-9][0-9]{0,4})?$`)

/** The flags of `piko init`. Flags with a dot map to the server settings of the same name. */
export const initFlags = section({
  domain: text({
    required: true,
    check: checkPublicDomain,
    help:
      'Domain that agents connect to, such as piko.example.com. ' +
      'Endpoints get subdomains of it.',
  }),
  shareDomain: text({
    ifEmpty: 'harmless',
    check: (domain) => (domain === '' ? undefined : checkPublicDomain(domain)),
    help:
      "Separate registered domain for developers' shares, such as example-shares.com. " +
      'It keeps them away from the cookies of --domain.',
  }),
  email: text({
    ifEmpty: 'harmless',
    check: (email) =>
      email === '' || /^[^\s@,?]+@[^\s@,?]+$/.test(email)
        ? undefined
        : 'email must be a single email address',
    help:
      'Contact email address for the certificate authority. ' +
      'Required, except with --ingress or --gateway.',
  }),
  for: choice(['vm', 'kubernetes', 'compose'], {
    help: 'Where Piko will run: on this machine, from the Helm chart, or with Docker Compose.',
  }),
  dir: text({ default: 'piko', required: true, help: 'Directory to write the files to.' }),
  wildcard: flag({
    help: 'Use one wildcard certificate for all endpoints. Requires an NS record and port 53.',
  }),
  image: text({
    ifEmpty: 'harmless',
    check: validateImage,
    help:
      'Container image for Kubernetes or Compose, as repository[:tag][@digest]. ' +
      "The tag defaults to Piko's version.",
  }),
  ingress: text({
    ifEmpty: 'harmless',
    check: requirePattern(OBJECT_NAME, 'ingress must be the name of an IngressClass'),
    help: 'Class of an existing Kubernetes ingress controller that terminates TLS.',
  }),
  tlsSecret: text({
    ifEmpty: 'harmless',
    check: requirePattern(OBJECT_NAME, 'tls-secret must be the name of a Secret'),
    help: "TLS Secret for --ingress. Without it, the controller's own certificate is used.",
  }),
  gateway: text({
    ifEmpty: 'harmless',
    check: requirePattern(GATEWAY, 'gateway must be [namespace/]name[:port]'),
    help:
      'Existing Kubernetes Gateway that terminates TLS, as [namespace/]name[:port]. ' +
      'The port of its HTTPS listeners defaults to 443.',
  }),
  trustedProxies: cidrList({
    ifEmpty: 'harmless',
    help: 'CIDR ranges of the pods that serve --ingress or --gateway. Required with either.',
  }),
  privateProxy: flag({
    help: 'Expose only the upstream port, for agents. Clients must be in the Kubernetes cluster.',
  }),
  acme: section({
    directory: url({
      ifEmpty: 'harmless',
      schemes: ['https'],
      help: "ACME directory URL of a certificate authority other than Let's Encrypt.",
    }),
    rootCas: path({
      ifEmpty: 'harmless',
      help: 'PEM file of CA certificates to trust when connecting to the ACME server.',
    }),
    dns: section({
      bindAddr: address({
        ifEmpty: 'harmless',
        help:
          'Listen address of the DNS server used by --wildcard, instead of :53. Implies ' +
          '--wildcard.',
      }),
      hook: path({
        ifEmpty: 'harmless',
        help: 'Program that creates the DNS records for a wildcard certificate.',
      }),
    }),
  }),
  proxy: section({
    bindAddr: address({
      ifEmpty: 'harmless',
      default: ':443',
      help: 'Listen address for clients and agents.',
    }),
    redirectAddr: address({
      ifEmpty: 'harmless',
      default: ':80',
      help: 'Listen address for redirects to HTTPS.',
    }),
  }),
})

export type InitConfig = ConfigOf<typeof initFlags>

function requirePattern(pattern: RegExp, message: string): (value: string) => string | undefined {
  return (value) => (value === '' || pattern.test(value) ? undefined : message)
}

function checkPublicDomain(domain: string): string | undefined {
  if (/(^|\.)localhost$/i.test(domain)) {
    return 'no CA issues certificates for localhost; for local use, run piko server --dev'
  }
  return validateDomain(domain.toLowerCase(), { needsCertificate: true })
}

/** Returns the listen address of the node's name server, or undefined if it has none. */
export function getNameServerAddress({ wildcard, acme }: InitConfig): HostPort | undefined {
  return acme.dns.bindAddr ?? (wildcard ? { host: '', port: 53 } : undefined)
}

/** Returns the public host, e.g. `piko.example.com`, including the port unless it is 443. */
export function getPublicHost({ domain, proxy }: InitConfig): string {
  const { port } = proxy.bindAddr
  return domain.toLowerCase() + (port === 443 ? '' : `:${port}`)
}

/** Whether an Ingress or Gateway terminates TLS, so that Piko needs no certificates. */
export function isBehindController({ ingress, gateway }: InitConfig): boolean {
  return ingress !== '' || gateway !== ''
}

/** Returns the domains whose subdomains lead to endpoints. */
export function listEndpointDomains({ domain, shareDomain, privateProxy }: InitConfig): string[] {
  return privateProxy ? [] : [domain, shareDomain].filter(Boolean).map((name) => name.toLowerCase())
}

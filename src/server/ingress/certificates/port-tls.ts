import type { EndpointStatus } from '#core/protocol/node-queries.ts'
import type { AgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Logger } from '#io/log/logger.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Family } from '#io/metrics/family.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import type { PortTlsConfig } from '#io/net/edge/socket-server.ts'
import type { AlpnChallenges } from '#io/net/tls/alpn-challenges.ts'
import { ClientTlsFiles, type ClientTlsSettings } from '#io/net/tls/client-tls-files.ts'
import type { ClientTls } from '#io/net/tls/client-tls.ts'
import { type CertificateFiles, listHosts, type LoadedCertificate } from '#io/net/tls/pem-files.ts'
import {
  ServerTls,
  type ServerTlsFiles,
  type CertificateSource,
  type CertificatePair,
} from '#io/net/tls/server-tls.ts'
import { hasTls } from '#io/net/tls/settings.ts'
import { withSectionPrefix } from '#io/net/tls/tls-error.ts'
import { describeError } from '#std/errors.ts'
import { WindowCounter } from '#std/window-counter.ts'
import {
  daysLeft,
  type ListedCertificate,
  type TlsPortName,
  type Validity,
} from './certificate-list.ts'

/** The ports that can terminate TLS. */
const PORTS = ['proxy', 'upstream', 'admin'] as const

/** Rate limit for logging handshake failures, since any host can cause them. */
const FAILURES_LOGGED_PER_SECOND = 5

interface PortCertificate {
  readonly port: TlsPortName
  readonly tls: ServerTls
  /**
   * The certificate's file path, if it is configured in `tls.certs`. Such a certificate is served
   * only to clients whose SNI matches it.
   */
  readonly file?: string
}

interface PortFiles extends ServerTlsFiles {
  readonly certs: readonly CertificateFiles[]
  readonly acme: boolean
}

/** The pending ACME challenges that a CA is about to validate. */
export interface AcmeChallenges extends AlpnChallenges {
  /** Returns the response to an HTTP-01 challenge. */
  getKeyAuthorization(name: string, token: string): string | undefined
}

export type CertificateState = Pick<EndpointStatus, 'certificate' | 'certificate_reason'>

/** A listener whose hosts may need certificates. */
export interface ListenerWithHosts {
  readonly routeKey: RouteKey
  /** The hosts that the listener claims. */
  readonly hosts: readonly string[]
  readonly announcement: Pick<AgentAnnouncement, 'features'>
}

/** A listener's host name that has no certificate. */
export interface HostWithoutCertificate {
  readonly host: string
  /** A warning for the listener's log. Undefined if the listener did not request a certificate. */
  readonly notice: string | undefined
  /**
   * True if the host needs manual intervention to get a certificate. False if issuance is only
   * delayed.
   */
  readonly isFinal: boolean
}

/**
 * A feature that provides certificates for ports with `tls.acme`. A provider must also list its
 * certificates, so that their expiry is monitored (certificate-list.ts).
 */
export interface CertificateProvider {
  readonly certificateFor: CertificateSource
  /** Lists the provider's certificates. Called only in the primary process. */
  listCertificates(): readonly ListedCertificate[]
  findHostsWithoutCertificate(listener: ListenerWithHosts): readonly HostWithoutCertificate[]
  /** Returns undefined if the provider is not enabled for the proxy port. */
  getCertificateState(host: string, routeKey: RouteKey): CertificateState | undefined
}

/** The node settings that refer to certificates. */
type PortTlsSettings = Readonly<Record<TlsPortName, { readonly tls: PortFiles }>> & {
  readonly admin: {
    readonly tls: { readonly client: ClientTlsSettings }
  }
}

export interface PortTlsOptions {
  readonly logger: Logger
  readonly metrics: Metrics
  /** Processes that share this secret can resume each other's TLS sessions. */
  readonly ticketSecret: string
}

/**
 * Manages TLS for a node's ports: loads certificates at startup, reloads them together, and records
 * metrics.
 */
export class PortTls {
  /** The pending ACME challenges, set by the ACME feature. Every TLS port answers them. */
  challenges: AcmeChallenges | undefined
  private readonly ports = new Map<TlsPortName, ServerTls>()
  private certificates: PortCertificate[] = []
  private readonly providers: CertificateProvider[] = []
  private readonly clientTlsFiles: ClientTlsFiles
  private readonly logger: Logger
  private readonly handshakeFailures: Family<Counter>
  private readonly ticketSecret: string
  private readonly failureLogCounter = new WindowCounter()

  /** Throws a TlsError naming the port if a file is unusable. */
  constructor(config: PortTlsSettings, { logger, metrics, ticketSecret }: PortTlsOptions) {
    this.logger = logger
    this.ticketSecret = ticketSecret
    const { client } = config.admin.tls
    this.clientTlsFiles = new ClientTlsFiles(client, 'admin: tls: client', logger)
    this.loadPorts(config, PORTS)
    for (const certificate of this.certificates) this.warnOfExpiry(certificate)
    this.handshakeFailures = metrics.counterFamily(
      'piko_tls_handshake_failures_total',
      'Failed TLS handshakes, by port.',
      ['port'],
    )
  }

  /**
   * Adds a provider for the host names that the certificate files of a `tls.acme` port do not
   * cover.
   */
  add(provider: CertificateProvider): void {
    this.providers.push(provider)
  }

  /** Returns a port's TLS configuration, or undefined if the port is plaintext. */
  getTlsConfig(port: TlsPortName): PortTlsConfig | undefined {
    const tls = this.ports.get(port)
    if (tls === undefined) return undefined
    return {
      tls,
      challenges: {
        isPending: () => this.challenges?.isPending() === true,
        getCertificate: (name) => this.challenges?.getCertificate(name),
      },
      onHandshakeFailed: ({ clientIp, reason }) => {
        this.handshakeFailures.withLabels(port).inc()
        if (this.shouldLogFailure()) {
          this.logger.info('tls handshake failed', { port, 'client-ip': clientIp, reason })
        }
      },
    }
  }

  /** Lists the certificates loaded from files. `file` is set for entries in `certs`. */
  listFiles(): { port: TlsPortName; file?: string; validity: Validity }[] {
    return this.certificates.flatMap(({ tls: { certificate: validity }, ...location }) =>
      validity === undefined ? [] : { ...location, validity },
    )
  }

  /** Lists all certificates in use, both from files and from providers. */
  listCertificates(): ListedCertificate[] {
    const files = this.listFiles().map((location) => {
      const fixHint =
        `renew or remove the certificate files in ${location.port}.tls; nodes reload changed ` +
        'files immediately'
      return Object.assign(location, { fixHint })
    })
    return [...files, ...this.providers.flatMap((provider) => provider.listCertificates())]
  }

  /** Lists the hosts that a port's certificates cover. Undefined if the port is plaintext. */
  listCertifiedHosts(port: TlsPortName): string[] | undefined {
    if (!this.ports.has(port)) return undefined
    const fileHosts = this.certificates
      .filter((entry) => entry.port === port)
      .flatMap(({ tls: { certificate } }) => (certificate ? listHosts(certificate) : []))
    const automaticHosts = this.listCertificates().flatMap(({ automatic }) =>
      automatic?.isConfigured === true ? automatic.name : [],
    )
    return fileHosts.length > 0 ? fileHosts : automaticHosts
  }

  findHostsWithoutCertificate(listener: ListenerWithHosts): HostWithoutCertificate[] {
    return this.providers.flatMap((provider) => provider.findHostsWithoutCertificate(listener))
  }

  /** Returns whether the proxy port has a certificate for an endpoint's host. */
  getCertificateState(host: string, routeKey: RouteKey): CertificateState {
    if (!this.ports.has('proxy')) return { certificate: 'none' }
    const coveringNames = new Set([host, host.replace(/^[^.]+/, '*')])
    const isInFile = this.certificates
      .flatMap(({ port, tls }) => (port === 'proxy' && tls.certificate) || [])
      .filter((certificate) => daysLeft(certificate, Date.now()) > 0)
      .some(({ names }) => [...names].some((name) => coveringNames.has(name)))
    if (isInFile) return { certificate: 'ready' }
    const states = this.providers.flatMap(
      (provider) => provider.getCertificateState(host, routeKey) ?? [],
    )
    return states[0] ?? { certificate: 'failed' }
  }

  /**
   * Returns the host names and wildcards that a port's certificate files cover. A certificate file
   * is excluded on its last day of validity, so that an automatic replacement is ordered before the
   * file's certificate expires.
   */
  namesInCertificateFiles(port: TlsPortName): ReadonlySet<string> {
    const unexpiredCertificates = this.certificates
      .flatMap((entry) => (entry.port === port && entry.tls.certificate) || [])
      .filter((certificate) => daysLeft(certificate, Date.now()) > 1)
    return new Set(unexpiredCertificates.flatMap(({ names }) => Array.from(names)))
  }

  /** The client TLS configuration for connecting to other nodes' admin ports, if they use TLS. */
  get clientTls(): ClientTls {
    return this.clientTlsFiles.current
  }

  /**
   * Loads the proxy and upstream certificates after a config reload. Worker processes serve those
   * ports, but this process monitors certificate expiry. Throws a TlsError if a file is unusable.
   */
  reconfigure(config: PortTlsSettings): void {
    this.loadPorts(config, ['proxy', 'upstream'])
  }

  /**
   * Reloads all certificate files. If the new files are unusable, the old certificate stays in use.
   */
  reloadFiles(): void {
    for (const certificate of this.certificates) {
      try {
        if (certificate.tls.reloadFiles(Date.now())) {
          this.logger.info('certificate renewed', toLogFields(certificate))
        }
      } catch (error) {
        const logFields = { ...toLogFields(certificate), reason: describeError(error) }
        this.logger.error('certificate not renewed; the one before stays in use', logFields)
      }
    }
  }

  /** Loads the certificates for the given ports atomically: if one fails, nothing changes. */
  private loadPorts(config: PortTlsSettings, ports: readonly TlsPortName[]): void {
    const tlsPorts = ports.filter((port) => hasTls(config[port].tls))
    const loadedCertificates = tlsPorts.flatMap((port) => this.load(port, config[port].tls))
    const keptCertificates = this.certificates.filter(({ port }) => !ports.includes(port))
    this.certificates = [...keptCertificates, ...loadedCertificates]
    for (const { port, tls, file } of loadedCertificates)
      if (file === undefined) this.ports.set(port, tls)
  }

  private load(port: TlsPortName, files: PortFiles): PortCertificate[] {
    const { clientCas } = files
    const additionalCertificates = files.certs.map((pair) => ({
      port,
      file: pair.cert,
      tls: withSectionPrefix(
        `${port}: tls: certs`,
        () => new ServerTls({ ...pair, clientCas, isNamed: true }),
      ),
    }))
    const store = new CertificateStore(
      () =>
        [tls, ...additionalCertificates.map((other) => other.tls)].flatMap(
          ({ certificate }) => certificate ?? [],
        ),
      files.acme ? this.providers : [],
    )
    const ticketScope = { secret: this.ticketSecret, port }
    const tls: ServerTls = withSectionPrefix(
      `${port}: tls`,
      () => new ServerTls(files, store.certificateFor, ticketScope),
    )
    return [{ port, tls }, ...additionalCertificates]
  }

  private warnOfExpiry(certificate: PortCertificate): void {
    const loadedCertificate = certificate.tls.certificate
    if (loadedCertificate === undefined || loadedCertificate.expiresMs > Date.now()) return
    this.logger.warn('certificate has expired', toLogFields(certificate))
  }

  private shouldLogFailure(): boolean {
    return this.failureLogCounter.add(performance.now()) <= FAILURES_LOGGED_PER_SECOND
  }
}

function toLogFields({ tls, ...location }: PortCertificate): Record<string, string> {
  const loadedCertificate = tls.certificate
  return {
    ...location,
    ...(loadedCertificate && { expires: new Date(loadedCertificate.expiresMs).toISOString() }),
  }
}

/** Looks up a port's certificate by host name, first in its files and then from the providers. */
export class CertificateStore {
  private readonly listFiles: () => readonly LoadedCertificate[]
  private readonly providers: readonly Pick<CertificateProvider, 'certificateFor'>[]

  /** The files and the providers may both change while the port is listening. */
  constructor(
    listFiles: () => readonly LoadedCertificate[],
    providers: CertificateStore['providers'],
  ) {
    this.listFiles = listFiles
    this.providers = providers
  }

  /**
   * Selects the certificate for an SNI name. Among files, an exact name takes precedence over a
   * wildcard. An expired certificate file is used only if nothing else matches.
   */
  readonly certificateFor: CertificateSource = async (name) => {
    const wildcard = name.replace(/^[^.]+/, '*')
    const findMatch = (certificates: readonly LoadedCertificate[]): CertificatePair | undefined =>
      certificates.find(({ names }) => names.has(name)) ??
      certificates.find(({ names }) => names.has(wildcard))
    const [certificates, nowMs] = [this.listFiles(), Date.now()]
    let match = findMatch(certificates.filter(({ expiresMs }) => expiresMs > nowMs))
    for (const provider of this.providers) match ??= await provider.certificateFor(name)
    return match ?? findMatch(certificates)
  }
}

import type { AgentAnnouncement } from '../../protocol/agent-announcement.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { Logger } from '../../log/logger.ts'
import type { Counter } from '../../metrics/counter.ts'
import type { Family } from '../../metrics/family.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import type { PortSecurity } from '../../net/edge/socket-server.ts'
import type { AlpnChallenges } from '../../net/tls/alpn-challenges.ts'
import { ClientTlsFiles, type ClientTlsSettings } from '../../net/tls/client-tls-files.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import type { CertificateFiles, LoadedCertificate } from '../../net/tls/pem-files.ts'
import {
  ServerTls,
  type ServerTlsFiles,
  type CertificateSource,
  type CertificatePair,
} from '../../net/tls/server-tls.ts'
import { hasTls } from '../../net/tls/settings.ts'
import { inPlace } from '../../net/tls/tls-error.ts'
import { describeError } from '../../std/errors.ts'
import { WindowCounter } from '../../std/window-counter.ts'
import {
  daysLeft,
  type ListedCertificate,
  type SecuredPort,
  type Validity,
} from './certificate-list.ts'

/** The ports that can have TLS of their own. */
const PORTS = ['proxy', 'upstream', 'admin'] as const

/** Any host can cause failed handshakes, so that the log gets no more than this. */
const FAILURES_LOGGED_PER_SECOND = 5

/** A certificate of a port. */
interface PortCertificate {
  readonly port: SecuredPort
  readonly tls: ServerTls
  /** The path of the certificate if it is one of `certs`, for certain host names only. */
  readonly file?: string
}

interface PortFiles extends ServerTlsFiles {
  readonly certs: readonly CertificateFiles[]
  readonly acme: boolean
}

/** The challenges that an authority is about to check. */
export interface Challenges extends AlpnChallenges {
  /** The response to HTTP-01. */
  keyAuthorizationOf(name: string, token: string): string | undefined
}

/** A listener whose clients may need certificates. */
export interface CertifiedListener {
  readonly routeKey: RouteKey
  /** The hosts that it claims. */
  readonly hosts: readonly string[]
  readonly agent: Pick<AgentAnnouncement, 'features'>
}

/** A host name of a listener that gets no certificate. */
export interface UncertifiedHost {
  readonly host: string
  /** A warning for the listener's log; undefined if it has asked for no certificate. */
  readonly notice: string | undefined
  /** False if the host gets its certificate later without anyone's help. */
  readonly isFinal: boolean
}

/**
 * A feature that has certificates for the ports with `tls.acme`. It cannot serve them without also
 * listing them, so their expiry reaches every signal (certificate-list.ts).
 */
export interface CertificateProvider {
  readonly certificateFor: CertificateSource
  /** Asked in the primary process only. */
  listed(): readonly ListedCertificate[]
  uncertified(listener: CertifiedListener): readonly UncertifiedHost[]
}

/** The settings of a node that name certificates. */
type PortTlsSettings = Readonly<Record<SecuredPort, { readonly tls: PortFiles }>> & {
  readonly admin: {
    readonly tls: { readonly client: ClientTlsSettings }
  }
}

export interface PortTlsOptions {
  readonly logger: Logger
  readonly metrics: Metrics
  /** Processes with the same one resume each other's sessions. */
  readonly ticketSecret: string
}

/** The TLS of a node's ports: read at the start, renewed together, and measured. */
export class PortTls {
  /** Set by a feature. Each port with TLS responds to them. */
  challenges: Challenges | undefined
  private readonly ports = new Map<SecuredPort, ServerTls>()
  private certificates: PortCertificate[] = []
  private readonly providers: CertificateProvider[] = []
  private readonly client: ClientTlsFiles
  private readonly logger: Logger
  private readonly failures: Family<Counter>
  private readonly ticketSecret: string
  private readonly logged = new WindowCounter()

  /** Throws a TlsError that names the port when a file cannot be used. */
  constructor(config: PortTlsSettings, { logger, metrics, ticketSecret }: PortTlsOptions) {
    this.logger = logger
    this.ticketSecret = ticketSecret
    const { client } = config.admin.tls
    this.client = new ClientTlsFiles(client, 'admin: tls: client', logger)
    this.take(config, PORTS)
    for (const certificate of this.certificates) this.warnOfExpiry(certificate)
    this.failures = metrics.counterFamily(
      'piko_tls_handshake_failures_total',
      'Connections whose TLS handshake with a port failed.',
      ['port'],
    )
  }

  /** Adds certificates for host names that the files of a port with `tls.acme` do not have. */
  add(provider: CertificateProvider): void {
    this.providers.push(provider)
  }

  /** The TLS of a port; undefined when the port is plain. */
  security(port: SecuredPort): PortSecurity | undefined {
    const tls = this.ports.get(port)
    if (tls === undefined) return undefined
    return {
      tls,
      challenges: {
        isPending: () => this.challenges?.isPending() === true,
        certificateOf: (name) => this.challenges?.certificateOf(name),
      },
      handshakeFailed: ({ clientIp, reason }) => {
        this.failures.with(port).inc()
        if (this.mayLog()) {
          this.logger.info('tls handshake failed', { port, 'client-ip': clientIp, reason })
        }
      },
    }
  }

  /** The certificates in files; `file` is the path of one of `certs`. */
  files(): { port: SecuredPort; file?: string; validity: Validity }[] {
    return this.certificates.flatMap(({ tls: { certificate: validity }, ...place }) =>
      validity === undefined ? [] : { ...place, validity },
    )
  }

  /** All certificates that clients need, for the CertificateList. */
  listed(): ListedCertificate[] {
    const files = this.files().map((place) => {
      const remedy = `renew or remove the files of ${place.port}.tls; nodes read new ones at once`
      return Object.assign(place, { remedy })
    })
    return [...files, ...this.providers.flatMap((provider) => provider.listed())]
  }

  uncertified(listener: CertifiedListener): UncertifiedHost[] {
    return this.providers.flatMap((provider) => provider.uncertified(listener))
  }

  /**
   * The host names and wildcards for which the files of a port suffice. A file in its last day no
   * longer does, so that an automatic certificate is there when it expires.
   */
  namesInFiles(port: SecuredPort): ReadonlySet<string> {
    const lasting = this.certificates
      .flatMap((one) => (one.port === port && one.tls.certificate) || [])
      .filter((certificate) => daysLeft(certificate, Date.now()) > 1)
    return new Set(lasting.flatMap(({ names }) => Array.from(names)))
  }

  /** TLS towards the admin ports of other nodes, where they speak it. */
  get forward(): ClientTls {
    return this.client.current
  }

  /**
   * Takes the certificates of changed settings, for ports that other processes serve: this process
   * shows when they expire. Throws a TlsError when a file cannot be used.
   */
  replace(config: PortTlsSettings): void {
    this.take(config, ['proxy', 'upstream'])
  }

  /** Reads all files again; a certificate whose new files cannot be used stays in use. */
  renew(): void {
    for (const certificate of this.certificates) {
      try {
        if (certificate.tls.renew(Date.now())) {
          this.logger.info('certificate renewed', aboutOf(certificate))
        }
      } catch (error) {
        const about = { ...aboutOf(certificate), reason: describeError(error) }
        this.logger.error('certificate not renewed; the one before stays in use', about)
      }
    }
  }

  /** Takes the certificates of all these ports, or of none. */
  private take(config: PortTlsSettings, ports: readonly SecuredPort[]): void {
    const secured = ports.filter((port) => hasTls(config[port].tls))
    const loaded = secured.flatMap((port) => this.load(port, config[port].tls))
    const kept = this.certificates.filter(({ port }) => !ports.includes(port))
    this.certificates = [...kept, ...loaded]
    for (const { port, tls, file } of loaded) if (file === undefined) this.ports.set(port, tls)
  }

  private load(port: SecuredPort, files: PortFiles): PortCertificate[] {
    const { clientCas } = files
    const further = files.certs.map((pair) => ({
      port,
      file: pair.cert,
      tls: inPlace(
        `${port}: tls: certs`,
        () => new ServerTls({ ...pair, clientCas, isNamed: true }),
      ),
    }))
    const store = new CertificateStore(
      () =>
        [tls, ...further.map((other) => other.tls)].flatMap(({ certificate }) => certificate ?? []),
      files.acme ? this.providers : [],
    )
    const tickets = { secret: this.ticketSecret, port }
    const tls: ServerTls = inPlace(
      `${port}: tls`,
      () => new ServerTls(files, store.certificateFor, tickets),
    )
    return [{ port, tls }, ...further]
  }

  private warnOfExpiry(certificate: PortCertificate): void {
    const own = certificate.tls.certificate
    if (own === undefined || own.expiresMs > Date.now()) return
    this.logger.warn('certificate has expired', aboutOf(certificate))
  }

  private mayLog(): boolean {
    return this.logged.add(performance.now()) <= FAILURES_LOGGED_PER_SECOND
  }
}

function aboutOf({ tls, ...place }: PortCertificate): Record<string, string> {
  const own = tls.certificate
  return { ...place, ...(own && { expires: new Date(own.expiresMs).toISOString() }) }
}

/** Finds the certificates of a port by host name: in its files first, then in those of features. */
export class CertificateStore {
  private readonly files: () => readonly LoadedCertificate[]
  private readonly providers: readonly Pick<CertificateProvider, 'certificateFor'>[]

  /** Both may change while the port listens. */
  constructor(files: () => readonly LoadedCertificate[], providers: CertificateStore['providers']) {
    this.files = files
    this.providers = providers
  }

  /** Among files, an exact name goes before a wildcard. An expired file is the last resort. */
  readonly certificateFor: CertificateSource = async (name) => {
    const wildcard = name.replace(/^[^.]+/, '*')
    const among = (files: readonly LoadedCertificate[]): CertificatePair | undefined =>
      files.find(({ names }) => names.has(name)) ?? files.find(({ names }) => names.has(wildcard))
    const [files, nowMs] = [this.files(), Date.now()]
    let found = among(files.filter(({ expiresMs }) => expiresMs > nowMs))
    for (const provider of this.providers) found ??= await provider.certificateFor(name)
    return found ?? among(files)
  }
}

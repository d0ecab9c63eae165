import { createHash, hkdfSync } from 'node:crypto'
import {
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  type Server,
  type TlsOptions,
  type TLSSocket,
} from 'node:tls'
import { callbackify } from 'node:util'
import { hostNameOf } from '../../std/host-name.ts'
import {
  type CertificateFiles,
  type LoadedCertificate,
  readAuthorities,
  readCertificate,
  readNamedCertificate,
} from './pem-files.ts'
import { TlsError } from './tls-error.ts'
import { MIN_TLS_VERSION, TLS_CIPHERS } from './tls-versions.ts'

/** Paths of PEM files; '' where there is none. Without `cert`, other names are refused. */
export interface ServerTlsFiles extends CertificateFiles {
  /** Authorities of client certificates. With them, clients without a certificate are refused. */
  readonly clientCas: string
  /** The certificate is chosen by its host names, and so needs some. */
  readonly isNamed?: boolean
}

/** A certificate with its chain, and its key, as PEM. */
export interface CertificatePair {
  readonly cert: string | Buffer
  readonly key: string | Buffer
}

/**
 * The certificate for the host name that a client asks for; undefined leaves the choice to others.
 * The same certificate is the same object. A handshake waits for it until its own time limit.
 */
export type CertificateSource = (
  name: string,
) => CertificatePair | undefined | Promise<CertificatePair | undefined>

const SESSION_ID_CONTEXT = 'piko'

/** A handshake that takes longer is ended. */
const HANDSHAKE_TIMEOUT_MS = 10_000

/**
 * The TLS of a listening port, read from files that may be renewed while it listens.
 */
export class ServerTls {
  private readonly files: ServerTlsFiles
  private readonly certificateFor: CertificateSource
  private readonly tickets: TicketScope | undefined
  private readonly servers = new Set<Server>()
  /** The period of the ticket keys that all servers have. */
  private ticketPeriod = 0
  private current: Loaded
  private contexts = new WeakMap<CertificatePair, SecureContext>()
  /** Handshakes with a name for which there is no certificate. */
  private readonly unserved = new WeakSet<TLSSocket>()

  /**
   * Clients for whose name `certificateFor` has none get the certificate of `files`. Without
   * `tickets` a server resumes only its own sessions. Throws a TlsError when a file cannot be used.
   */
  constructor(
    files: ServerTlsFiles,
    certificateFor: CertificateSource = () => undefined,
    tickets?: TicketScope,
  ) {
    this.files = files
    this.certificateFor = certificateFor
    this.tickets = tickets
    this.current = load(files)
  }

  /** Undefined without `cert`. */
  get certificate(): LoadedCertificate | undefined {
    return this.current.own
  }

  /** Whether a handshake had to fail because no certificate is there for its name, or for none. */
  hadNoCertificate(socket: TLSSocket): boolean {
    return this.current.own === undefined && (!socket.servername || this.unserved.has(socket))
  }

  /** The options for creating a server, which must then be handed to `keep`. */
  get serverOptions(): TlsOptions {
    const { unserved } = this
    const contextFor = async (name: string) => this.contextFor(hostNameOf(name))
    const asksForCertificate = this.files.clientCas !== ''
    return {
      ...contextOf(this.current.own, this.current.ca),
      requestCert: asksForCertificate,
      rejectUnauthorized: asksForCertificate,
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      ALPNProtocols: ['http/1.1'],
      SNICallback: callbackify(async function (this: TLSSocket, name: string) {
        const context = await contextFor(name)
        if (context === undefined) unserved.add(this)
        return context
      }),
    }
  }

  /** Undefined is the context of the port. Every other asks for the same client certificates. */
  private async contextFor(name: string): Promise<SecureContext | undefined> {
    const found = await this.certificateFor(name)
    if (found === undefined || found === this.current.own) return undefined
    const context =
      this.contexts.get(found) ?? createSecureContext(contextOf(found, this.current.ca))
    this.contexts.set(found, context)
    return context
  }

  /** Makes the server use renewed certificates, and the ticket keys of the present period. */
  keep(server: Server): void {
    this.servers.add(server)
    server.once('close', () => this.servers.delete(server))
    this.setTicketKeys()
    // Not by a timer: the clock may jump, and all nodes have to follow it.
    server.prependListener('connection', () => {
      if (presentPeriod() !== this.ticketPeriod) this.setTicketKeys()
    })
  }

  /**
   * Reads the files again and returns whether they changed. New connections use the new
   * certificate; open ones stay. Throws a TlsError when a file cannot be used, or would replace a
   * valid certificate with one that has expired by `nowMs`; then the present files stay in use.
   */
  renew(nowMs: number): boolean {
    const next = load(this.files)
    if (isSame(next, this.current)) return false
    const expiresMs = next.own?.expiresMs ?? Number.POSITIVE_INFINITY
    if (expiresMs <= nowMs && (this.current.own?.expiresMs ?? 0) > nowMs) {
      const date = new Date(expiresMs).toISOString()
      throw new TlsError('certificate', `cert ${this.files.cert} has expired on ${date}`)
    }
    this.current = next
    this.contexts = new WeakMap()
    for (const server of this.servers) server.setSecureContext(contextOf(next.own, next.ca))
    this.setTicketKeys()
    return true
  }

  private setTicketKeys(): void {
    this.ticketPeriod = presentPeriod()
    if (this.tickets === undefined) return
    const { own, ca } = this.current
    const keys = ticketKeys(this.tickets, { key: own?.key ?? '', ca }, this.ticketPeriod)
    for (const server of this.servers) server.setTicketKeys(keys)
  }
}

function presentPeriod(): number {
  return Math.floor(Date.now() / TICKET_PERIOD_MS)
}

interface Loaded {
  readonly own: LoadedCertificate | undefined
  readonly ca: Buffer | undefined
}

function load(files: ServerTlsFiles): Loaded {
  const { clientCas } = files
  const ca = clientCas === '' ? undefined : readAuthorities(clientCas, 'client cas')
  const read = files.isNamed === true ? readNamedCertificate : readCertificate
  return { own: files.cert === '' ? undefined : read(files), ca }
}

function contextOf(
  pair: CertificatePair | undefined,
  ca: Buffer | undefined,
): SecureContextOptions {
  return {
    cert: pair?.cert,
    key: pair?.key,
    ca,
    minVersion: MIN_TLS_VERSION,
    ciphers: TLS_CIPHERS,
    honorCipherOrder: true,
    // The same for all certificates of a port: without it, clients with a certificate of their own
    // could not resume a session.
    sessionIdContext: SESSION_ID_CONTEXT,
  }
}

function isSame(left: Loaded, right: Loaded): boolean {
  const isSameCa = left.ca === undefined || right.ca === undefined || left.ca.equals(right.ca)
  if (left.own === undefined || right.own === undefined) return isSameCa
  return isSameCa && left.own.cert.equals(right.own.cert) && left.own.key.equals(right.own.key)
}

/** How long the keys of tickets last. A TLS server of Node knows one at a time. */
export const TICKET_PERIOD_MS = 3_600_000

/** The name of the key, and the keys for HMAC and AES, as `setTicketKeys` takes them. */
const KEYS_BYTES = 48

/** The values that servers share in order to resume each other's sessions. */
interface TicketScope {
  readonly secret: string
  /** The name of the port: `proxy`. */
  readonly port: string
}

/** The contents of the files of a port. */
interface PortFiles {
  /** '' for a port without a certificate file. */
  readonly key: string | Buffer
  /** The authorities of client certificates. */
  readonly ca: Buffer | undefined
}

/**
 * The keys of session tickets (RFC 8446 §4.6.1, RFC 5077) in one period, by HKDF (RFC 5869).
 *
 * A resumed session shows no certificates (RFC 8446 §2.2), so a ticket must open only where the
 * same clients are accepted: the keys depend on the port and its authorities. They also depend on
 * the private key: the secret alone then neither forges a ticket nor opens a recorded one.
 */
function ticketKeys({ secret, port }: TicketScope, { key, ca }: PortFiles, period: number): Buffer {
  const material = digestOf(secret) + digestOf(key)
  const use = `tls tickets ${port} ${period} ${ca === undefined ? 'anyone' : digestOf(ca)}`
  return Buffer.from(hkdfSync('sha256', material, 'piko cluster secret', use, KEYS_BYTES))
}

function digestOf(content: string | Buffer): string {
  return createHash('sha256').update(content).digest('hex')
}

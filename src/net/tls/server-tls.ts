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
import { normalizeHost } from '../../std/host-name.ts'
import {
  type CertificateFiles,
  type LoadedCertificate,
  readCaBundle,
  readCertificate,
  readNamedCertificate,
} from './pem-files.ts'
import { TlsError } from './tls-error.ts'
import { MIN_TLS_VERSION, TLS_CIPHERS } from './tls-versions.ts'

/**
 * Paths to a port's PEM files. An empty string means unset. Without `cert`, handshakes for unknown
 * SNI names fail.
 */
export interface ServerTlsFiles extends CertificateFiles {
  /** CAs for client certificates. If set, clients must present a certificate (mTLS). */
  readonly clientCas: string
  /** Whether the certificate is selected by SNI, and must therefore contain DNS names. */
  readonly isNamed?: boolean
}

/** A certificate with its chain, and its key, as PEM. */
export interface CertificatePair {
  readonly cert: string | Buffer
  readonly key: string | Buffer
}

/**
 * Returns the certificate for an SNI name, or undefined to use the fallback. It must return the
 * same object for the same certificate. A handshake waits for the result until it times out.
 */
export type CertificateSource = (
  name: string,
) => CertificatePair | undefined | Promise<CertificatePair | undefined>

const SESSION_ID_CONTEXT = 'piko'

const HANDSHAKE_TIMEOUT_MS = 10_000

/**
 * The TLS configuration of a listening port, loaded from files that can be reloaded at run time.
 */
export class ServerTls {
  private readonly files: ServerTlsFiles
  private readonly certificateFor: CertificateSource
  private readonly tickets: TicketScope | undefined
  private readonly servers = new Set<Server>()
  /** The rotation period of the session ticket keys that are currently installed. */
  private ticketPeriod = 0
  private current: LoadedFiles
  private contexts = new WeakMap<CertificatePair, SecureContext>()
  /** Sockets whose SNI name had no matching certificate. */
  private readonly unmatchedSockets = new WeakSet<TLSSocket>()

  /**
   * `certificateFor` selects a certificate by SNI, with the one in `files` as the fallback. Without
   * `tickets`, a server can resume only its own sessions. Throws a TlsError if a file is unusable.
   */
  constructor(
    files: ServerTlsFiles,
    certificateFor: CertificateSource = () => undefined,
    tickets?: TicketScope,
  ) {
    this.files = files
    this.certificateFor = certificateFor
    this.tickets = tickets
    this.current = loadFiles(files)
  }

  /** The default certificate. Undefined if `cert` is not set. */
  get certificate(): LoadedCertificate | undefined {
    return this.current.certificate
  }

  /**
   * Whether no certificate was available for a handshake: SNI was missing or unmatched, and there
   * is no default certificate.
   */
  hadNoCertificate(socket: TLSSocket): boolean {
    return (
      this.current.certificate === undefined &&
      (!socket.servername || this.unmatchedSockets.has(socket))
    )
  }

  /** The options for creating a TLS server, which must then be passed to `register`. */
  get serverOptions(): TlsOptions {
    const { unmatchedSockets } = this
    const contextFor = async (name: string) => this.contextFor(normalizeHost(name))
    const requiresClientCert = this.files.clientCas !== ''
    return {
      ...toContextOptions(this.current.certificate, this.current.ca),
      requestCert: requiresClientCert,
      rejectUnauthorized: requiresClientCert,
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      ALPNProtocols: ['http/1.1'],
      SNICallback: callbackify(async function (this: TLSSocket, name: string) {
        const context = await contextFor(name)
        if (context === undefined) unmatchedSockets.add(this)
        return context
      }),
    }
  }

  /**
   * Returns the TLS context for an SNI name, or undefined to use the default. All contexts use the
   * same client CAs.
   */
  private async contextFor(name: string): Promise<SecureContext | undefined> {
    const pair = await this.certificateFor(name)
    if (pair === undefined || pair === this.current.certificate) return undefined
    const context =
      this.contexts.get(pair) ?? createSecureContext(toContextOptions(pair, this.current.ca))
    this.contexts.set(pair, context)
    return context
  }

  /** Keeps a server's certificate and session ticket keys up to date. */
  register(server: Server): void {
    this.servers.add(server)
    server.once('close', () => this.servers.delete(server))
    this.setTicketKeys()
    // Check for ticket key rotation on each connection instead of on a timer, so that all nodes
    // follow wall-clock jumps.
    server.prependListener('connection', () => {
      if (currentTicketPeriod() !== this.ticketPeriod) this.setTicketKeys()
    })
  }

  /**
   * Reloads the files and returns whether they changed. Only new connections use the new
   * certificate. Throws a TlsError and keeps the current files if a file is unusable, or if a valid
   * certificate would be replaced by one that has expired by `nowMs`.
   */
  renew(nowMs: number): boolean {
    const next = loadFiles(this.files)
    if (hasSameContents(next, this.current)) return false
    const expiresMs = next.certificate?.expiresMs ?? Number.POSITIVE_INFINITY
    if (expiresMs <= nowMs && (this.current.certificate?.expiresMs ?? 0) > nowMs) {
      const date = new Date(expiresMs).toISOString()
      throw new TlsError('certificate', `cert ${this.files.cert} expired on ${date}`)
    }
    this.current = next
    this.contexts = new WeakMap()
    for (const server of this.servers)
      server.setSecureContext(toContextOptions(next.certificate, next.ca))
    this.setTicketKeys()
    return true
  }

  private setTicketKeys(): void {
    this.ticketPeriod = currentTicketPeriod()
    if (this.tickets === undefined) return
    const { certificate, ca } = this.current
    const keys = deriveTicketKeys(
      this.tickets,
      { key: certificate?.key ?? '', ca },
      this.ticketPeriod,
    )
    for (const server of this.servers) server.setTicketKeys(keys)
  }
}

function currentTicketPeriod(): number {
  return Math.floor(Date.now() / TICKET_PERIOD_MS)
}

interface LoadedFiles {
  readonly certificate: LoadedCertificate | undefined
  readonly ca: Buffer | undefined
}

function loadFiles(files: ServerTlsFiles): LoadedFiles {
  const { clientCas } = files
  const ca = clientCas === '' ? undefined : readCaBundle(clientCas, 'client cas')
  const read = files.isNamed === true ? readNamedCertificate : readCertificate
  return { certificate: files.cert === '' ? undefined : read(files), ca }
}

function toContextOptions(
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
    // Must be the same for all of a port's certificates, or mTLS clients could not resume sessions.
    sessionIdContext: SESSION_ID_CONTEXT,
  }
}

function hasSameContents(left: LoadedFiles, right: LoadedFiles): boolean {
  const isSameCa = left.ca === undefined || right.ca === undefined || left.ca.equals(right.ca)
  if (left.certificate === undefined || right.certificate === undefined) return isSameCa
  return (
    isSameCa &&
    left.certificate.cert.equals(right.certificate.cert) &&
    left.certificate.key.equals(right.certificate.key)
  )
}

/** The rotation interval of session ticket keys. A Node TLS server holds only one set at a time. */
export const TICKET_PERIOD_MS = 3_600_000

/** The size that `setTicketKeys` expects: key name, HMAC key and AES key. */
const KEYS_BYTES = 48

/** The values that servers must share to resume each other's sessions. */
interface TicketScope {
  readonly secret: string
  /** The port's name, such as `proxy`. */
  readonly port: string
}

/** The contents of a port's TLS files. */
interface PortFiles {
  /** The private key, or '' if the port has no certificate file. */
  readonly key: string | Buffer
  /** The CAs for client certificates. */
  readonly ca: Buffer | undefined
}

/**
 * Derives the session ticket keys (RFC 8446 §4.6.1, RFC 5077) for a period with HKDF (RFC 5869).
 *
 * A resumed session presents no certificates (RFC 8446 §2.2), so a ticket must be valid only where
 * the same clients are accepted. The keys therefore depend on the port and its client CAs. They
 * also depend on the private key, so the secret alone can neither forge a ticket nor decrypt a
 * recorded one.
 */
function deriveTicketKeys(
  { secret, port }: TicketScope,
  { key, ca }: PortFiles,
  period: number,
): Buffer {
  const material = sha256Hex(secret) + sha256Hex(key)
  const info = `tls tickets ${port} ${period} ${ca === undefined ? 'anyone' : sha256Hex(ca)}`
  return Buffer.from(hkdfSync('sha256', material, 'piko cluster secret', info, KEYS_BYTES))
}

function sha256Hex(content: string | Buffer): string {
  return createHash('sha256').update(content).digest('hex')
}

import { X509Certificate } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import tls from 'node:tls'

/** The locations of system CA bundles, from Go's crypto/x509 (root_linux.go, root_bsd.go). */
const DEFAULT_LOCATIONS: TrustLocations = {
  files: [
    '/etc/ssl/certs/ca-certificates.crt',
    '/etc/pki/tls/certs/ca-bundle.crt',
    '/etc/ssl/ca-bundle.pem',
    '/etc/pki/tls/cacert.pem',
    '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
    '/etc/ssl/cert.pem',
    '/usr/local/etc/ssl/cert.pem',
    '/usr/local/share/certs/ca-root-nss.crt',
    '/etc/openssl/certs/ca-certificates.crt',
  ],
  directories: ['/etc/ssl/certs', '/etc/pki/tls/certs', '/usr/local/share/certs'],
}

export interface TrustLocations {
  /** Candidate bundle files. Only the first that exists is read. */
  readonly files: readonly string[]
  /** Certificate directories, all of which are read. */
  readonly directories: readonly string[]
}

type Environment = Readonly<Record<string, string | undefined>>

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g
/** Maximum CA bundle size, about four times the size of a bundle of all public CAs. */
const FILE_BYTES_MAX = 1024 * 1024
const ENTRIES_MAX = 2_000
const CERTIFICATES_MAX = 2_000

/**
 * Returns Node's bundled CAs plus the system's, as PEM. Corporate CAs are installed in the system
 * store, which Go Piko agents use too. As in OpenSSL and Go, SSL_CERT_FILE and SSL_CERT_DIR
 * (colon-separated) override the default locations; NODE_EXTRA_CA_CERTS adds to them. Unreadable
 * files and invalid certificates are skipped.
 */
export function loadDefaultCas(
  env: Environment = process.env,
  locations: TrustLocations = DEFAULT_LOCATIONS,
): readonly string[] {
  const certificates = new Map<string, string>()
  for (const pem of tls.rootCertificates) certificates.set(dedupeKey(pem), pem)
  for (const pem of systemCertificates(env, locations)) {
    if (certificates.size >= CERTIFICATES_MAX) break
    if (!certificates.has(dedupeKey(pem)) && isCertificate(pem))
      certificates.set(dedupeKey(pem), pem)
  }
  return [...certificates.values()]
}

function* systemCertificates(env: Environment, { files, directories }: TrustLocations) {
  const { SSL_CERT_FILE: file = '', SSL_CERT_DIR: directory = '' } = env
  yield* extractCertificates(readFirstBundle(file === '' ? files : [file]))
  for (const path of directory === '' ? directories : directory.split(':')) {
    for (const entry of listDirectory(path))
      yield* extractCertificates(readBundle(join(path, entry)))
  }
  yield* extractCertificates(readBundle(env['NODE_EXTRA_CA_CERTS'] ?? ''))
  // macOS and Windows have no CA bundle files, but newer versions of Node can read their trust
  // stores.
  if (process.platform !== 'linux' && 'getCACertificates' in tls) {
    yield* (tls.getCACertificates as (kind: string) => string[])('system')
  }
}

function readFirstBundle(paths: readonly string[]): string {
  for (const path of paths) {
    const text = readBundle(path)
    if (text !== '') return text
  }
  return ''
}

/** Reads a CA bundle. Returns an empty string if the file is missing or too large. */
function readBundle(path: string): string {
  try {
    const stats = statSync(path)
    return stats.isFile() && stats.size <= FILE_BYTES_MAX ? readFileSync(path, 'latin1') : ''
  } catch {
    return ''
  }
}

function listDirectory(directory: string): readonly string[] {
  try {
    return readdirSync(directory).slice(0, ENTRIES_MAX)
  } catch {
    return []
  }
}

export function extractCertificates(text: string): readonly string[] {
  return text.match(CERTIFICATE) ?? []
}

/** Returns a deduplication key, since a certificate may appear with different line endings. */
function dedupeKey(pem: string): string {
  return pem.replace(/\s/g, '')
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0
  } catch {
    return false
  }
}

/**
 * The CAs that are trusted when none are configured. These few hundred certificates are loaded on
 * first use and shared by all connections.
 */
export class DefaultTrustStore {
  private cas: readonly string[] | undefined
  private context: tls.SecureContext | undefined

  get caList(): readonly string[] {
    this.cas ??= loadDefaultCas()
    return this.cas
  }

  /** Returns the shared context for connections without a client certificate. */
  sharedContext(options: tls.SecureContextOptions): tls.SecureContext {
    this.context ??= tls.createSecureContext({ ...options, ca: [...this.caList] })
    return this.context
  }
}

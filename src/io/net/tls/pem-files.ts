import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import { decodeText, isDer, readBytes } from '../../config/schema/read-text.ts'
import { type PemBlock, parsePemBlocks } from '#std/key-text.ts'
import { TlsError } from './tls-error.ts'

/** Paths to the PEM files with a certificate (followed by its chain) and its private key. */
export interface CertificateFiles {
  readonly cert: string
  readonly key: string
}

/** A certificate that matches its key and is known to be usable for TLS. */
export interface LoadedCertificate {
  readonly cert: Buffer
  readonly key: Buffer
  /** The validity period (notBefore and notAfter), as Unix time in ms. */
  readonly startsMs: number
  readonly expiresMs: number
  /** The DNS names that the certificate covers, lowercased. May include wildcards. */
  readonly names: ReadonlySet<string>
}

/** Maximum PEM file size, more than ten times the size of a bundle of all public CAs. */
const FILE_MIB_MAX = 4

/** A PEM file, with the name of its setting for error messages, such as `client cas`. */
interface PemFile {
  readonly code: TlsError['code']
  readonly name: string
  readonly path: string
}

/**
 * Loads and validates a certificate and key. Throws a TlsError that names the file and the problem.
 */
export function readCertificate(paths: CertificateFiles): LoadedCertificate {
  const certFile: PemFile = { code: 'certificate', name: 'cert', path: paths.cert }
  const keyFile: PemFile = { code: 'key', name: 'key', path: paths.key }
  const { pem: cert, certificates } = readCertificates(certFile)
  const { pem: key, privateKey } = readKey(keyFile)
  const [leaf] = certificates
  const keyIndex = certificates.findIndex((certificate) => certificate.checkPrivateKey(privateKey))
  if (leaf === undefined || keyIndex === -1)
    throw pemFileError(keyFile, `does not match the certificate in ${paths.cert}`)
  if (keyIndex > 0) {
    const hint = `certificate ${keyIndex + 1} matches the key and must come first`
    throw pemFileError(certFile, `has its chain in the wrong order; ${hint}`)
  }
  wrapErrors(certFile, 'cannot be used for TLS', () => createSecureContext({ cert, key }))
  const [notBeforeMs, expiresMs] = [Date.parse(leaf.validFrom), Date.parse(leaf.validTo)]
  return { cert, key, startsMs: notBeforeMs, expiresMs, names: parseDnsNames(leaf) }
}

/** Loads a certificate that is selected by SNI. Throws a TlsError if it has no DNS names. */
export function readSniCertificate(paths: CertificateFiles): LoadedCertificate {
  const certificate = readCertificate(paths)
  if (certificate.names.size > 0) return certificate
  throw new TlsError('certificate', `cert ${paths.cert} contains no DNS names`)
}

/** Lists the DNS names and IPv4 addresses that a certificate covers. */
export function listHosts({ cert, names }: LoadedCertificate): string[] {
  const { subjectAltName = '' } = new X509Certificate(cert)
  return [...names, ...(subjectAltName.match(/(?<=IP Address:)\d+(?:\.\d+){3}/g) ?? [])]
}

/** Extracts the DNS names from a SAN string such as `DNS:example.com, IP Address:10.0.0.1`. */
function parseDnsNames({ subjectAltName = '' }: X509Certificate): ReadonlySet<string> {
  const names = subjectAltName.toLowerCase().matchAll(/(?:^|, )dns:([^\s,"]+)/g)
  return new Set(Array.from(names, ([, name]) => name as string))
}

/** Reads a PEM bundle of one or more CAs. `name` is the setting, such as `client cas`. */
export function readCaBundle(path: string, name: string): Buffer {
  return readCertificates({ code: 'authorities', name, path }).pem
}

/** Parses every certificate in a file, because OpenSSL would silently stop at a corrupt one. */
function readCertificates(file: PemFile): { pem: Buffer; certificates: X509Certificate[] } {
  const blocks = readBlocks(file).filter(
    ({ label }) => !/KEY|PARAMETERS|CRL|REQUEST|PKCS/.test(label),
  )
  const verb = file.code === 'authorities' ? 'does not contain' : 'is not'
  if (blocks.length === 0) throw pemFileError(file, `${verb} a PEM certificate`)
  const certificates = blocks.map(({ pem = '' }, index) => {
    try {
      return new X509Certificate(pem)
    } catch {
      const reason = `certificate ${index + 1} is truncated or corrupt`
      throw pemFileError(file, `is invalid: ${reason}; copy the file again`)
    }
  })
  return { pem: Buffer.from(blocks.map(({ pem }) => pem).join('')), certificates }
}

function readKey(file: PemFile): { pem: Buffer; privateKey: KeyObject } {
  const block = readBlocks(file).find(({ label }) => label.endsWith('PRIVATE KEY'))
  if (block === undefined) throw pemFileError(file, 'is not a PEM private key')
  if (block.isEncrypted) {
    throw pemFileError(file, `has a passphrase; remove it with openssl pkey -in ${file.path}`)
  }
  const pem = Buffer.from(block.pem ?? '')
  const failure = 'contains a key that is truncated, corrupt or not usable for TLS'
  return { pem, privateKey: wrapErrors(file, failure, () => createPrivateKey(pem)) }
}

function readBlocks(file: PemFile): PemBlock[] {
  const content = readBytes(file.path, FILE_MIB_MAX)
  if ('refused' in content) {
    throw pemFileError(file, READ_FAILURES[content.code ?? ''] ?? content.refused)
  }
  if (isDer(content.bytes)) {
    const convertCommand = `openssl ${file.code === 'key' ? 'pkey' : 'x509'} -inform der`
    const hint = `convert it with ${convertCommand}, or use openssl pkcs12 -nodes for a .pfx file`
    throw pemFileError(file, `is binary (DER), not PEM; ${hint}`)
  }
  // Comments in CA bundles may use any encoding.
  const decodeResult = decodeText(content.bytes)
  return parsePemBlocks(
    'text' in decodeResult ? decodeResult.text : content.bytes.toString('latin1'),
  )
}

const READ_FAILURES: Readonly<Record<string, string>> = {
  ENOENT: 'does not exist',
  EACCES: 'is not readable: permission denied',
  EISDIR: 'is a directory',
}

function wrapErrors<Value>(file: PemFile, failure: string, action: () => Value): Value {
  try {
    return action()
  } catch (cause) {
    throw pemFileError(file, failure, { cause })
  }
}

function pemFileError(
  { code, name, path }: PemFile,
  failure: string,
  options?: ErrorOptions,
): TlsError {
  return new TlsError(code, `${name} ${path} ${failure}`, options)
}

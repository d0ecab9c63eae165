import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto'
import { DAY_MS } from '#std/duration.ts'

// Minimal DER encoding and parsing. node:crypto can parse certificates, but cannot create them and
// does not expose their extensions.

const OID = {
  commonName: Buffer.from('0603550403', 'hex'),
  subjectAltName: Buffer.from('0603551d11', 'hex'),
  authorityKeyIdentifier: Buffer.from('0603551d23', 'hex'),
  extensionRequest: Buffer.from('06092a864886f70d01090e', 'hex'),
  acmeIdentifier: Buffer.from('06082b0601050507011f', 'hex'),
  ecdsaWithSha256: Buffer.from('06082a8648ce3d040302', 'hex'),
} as const

/** The ASN.1 tags (X.690) used in certificates. */
export const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const

const CRITICAL = encodeDer(TAG.boolean, Buffer.of(0xff))

/** Generates a P-256 private key as PEM, for an account or a certificate. */
export function generatePrivateKey(): string {
  return generateKeyPairSync('ec', {
    namedCurve: 'P-256',
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  }).privateKey
}

/**
 * Creates a CSR (RFC 2986 §4) as DER. The subject is empty, because a common name is limited to 64
 * characters and RFC 8555 §7.4 does not require one.
 */
export function createCsr(names: readonly string[], key: string): Buffer {
  const extensions = encodeDer(TAG.set, encodeSequence(encodeSubjectAltNames(names)))
  const attributes = encodeDer(0xa0, encodeSequence(OID.extensionRequest, extensions))
  const version = encodeDer(TAG.integer, Buffer.of(0))
  return appendSignature(
    encodeSequence(version, encodeSequence(), encodePublicKeyInfo(key), attributes),
    key,
  )
}

/** Creates the self-signed certificate for a TLS-ALPN-01 challenge (RFC 8737 §3), as PEM. */
export function createAlpnCertificate(
  name: string,
  keyAuthorization: string,
): { cert: string; key: string } {
  const digest = encodeDer(TAG.octetString, createHash('sha256').update(keyAuthorization).digest())
  return createSelfSigned(
    name,
    encodeSequence(OID.acmeIdentifier, CRITICAL, encodeDer(TAG.octetString, digest)),
  )
}

/** Creates a self-signed certificate for `name` with a new key, as PEM. */
export function createSelfSigned(
  name: string,
  ...extensions: readonly Buffer[]
): { cert: string; key: string } {
  const key = generatePrivateKey()
  const commonName = encodeDer(TAG.utf8String, Buffer.from('ACME challenge'))
  const subject = encodeSequence(encodeDer(TAG.set, encodeSequence(OID.commonName, commonName)))
  const content = encodeSequence(
    encodeDer(0xa0, encodeDer(TAG.integer, Buffer.of(2))),
    encodeDer(TAG.integer, Buffer.of(1), randomBytes(15)),
    encodeSequence(OID.ecdsaWithSha256),
    subject,
    encodeSequence(encodeTime(Date.now() - DAY_MS), encodeTime(Date.now() + 7 * DAY_MS)),
    subject,
    encodePublicKeyInfo(key),
    encodeDer(0xa3, encodeSequence(encodeSubjectAltNames([name]), ...extensions)),
  )
  return { cert: new X509Certificate(appendSignature(content, key)).toString(), key }
}

/**
 * Returns the ARI certificate ID of a chain's leaf (RFC 9773 §4.1), or undefined if the certificate
 * has no authority key identifier.
 */
export function getAriCertificateId(chain: string): string | undefined {
  const [certificate] = readDer(new X509Certificate(chain).raw)
  const fields = readDer(readDer(certificate?.content)[0]?.content)
  const serial = fields.find(({ tag }) => tag === TAG.integer)?.content
  const [extensions] = readDer(fields.find(({ tag }) => tag === 0xa3)?.content)
  const oid = OID.authorityKeyIdentifier
  const extension = readDer(extensions?.content).find(({ content }) =>
    oid.equals(content.subarray(0, oid.length)),
  )
  const [identifier] = readDer(readDer(extension?.content).at(-1)?.content)
  const keyId = readDer(identifier?.content).find(({ tag }) => tag === 0x80)?.content
  if (keyId === undefined || serial === undefined) return undefined
  return `${keyId.toString('base64url')}.${serial.toString('base64url')}`
}

function encodeSubjectAltNames(names: readonly string[]): Buffer {
  const generalNames = encodeSequence(...names.map((name) => encodeDer(0x82, Buffer.from(name))))
  return encodeSequence(OID.subjectAltName, encodeDer(TAG.octetString, generalNames))
}

function encodePublicKeyInfo(key: string): Buffer {
  return createPublicKey(key).export({ type: 'spki', format: 'der' })
}

function appendSignature(content: Buffer, key: string): Buffer {
  const signature = sign('sha256', content, createPrivateKey(key))
  const signatureBits = encodeDer(TAG.bitString, Buffer.of(0), signature)
  return encodeSequence(content, encodeSequence(OID.ecdsaWithSha256), signatureBits)
}

/** Encodes a time. Years up to 2049 use two digits (RFC 5280 §4.1.2.5). */
function encodeTime(dateMs: number): Buffer {
  const text = `${new Date(dateMs).toISOString().slice(0, 19).replaceAll(/\D/g, '')}Z`
  if (text >= '2050') return encodeDer(TAG.generalizedTime, Buffer.from(text))
  return encodeDer(TAG.utcTime, Buffer.from(text.slice(2)))
}

/**
 * Encodes one value in DER (X.690 §8.1): tag, length, content. The content must be below 64 KiB.
 */
export function encodeDer(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const longFormLength = length < 256 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.of(tag, ...(length < 128 ? [length] : longFormLength)), content])
}

export function encodeSequence(...parts: readonly Uint8Array[]): Buffer {
  return encodeDer(TAG.sequence, ...parts)
}

interface DerValue {
  readonly tag: number
  readonly content: Buffer
}

/** Parses consecutive DER values from `bytes`, stopping at the first malformed one. */
export function readDer(bytes: Buffer | undefined): DerValue[] {
  const values: DerValue[] = []
  for (let rest = bytes ?? Buffer.of(); rest.length >= 2;) {
    const lengthByte = rest.readUInt8(1)
    const lengthBytes = lengthByte < 128 ? 0 : lengthByte - 128
    const start = 2 + lengthBytes
    if (lengthByte === 128 || lengthBytes > 3 || start > rest.length) break
    const end = start + (lengthBytes === 0 ? lengthByte : rest.readUIntBE(2, lengthBytes))
    if (end > rest.length) break
    values.push({ tag: rest.readUInt8(0), content: rest.subarray(start, end) })
    rest = rest.subarray(end)
  }
  return values
}

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { AcmeError } from './acme-error.ts'

/**
 * A newly issued certificate, verified to match its private key and host names. Times are Unix time
 * in ms.
 */
export interface IssuedCertificate {
  /** The leaf certificate followed by its issuers, as PEM. */
  readonly chain: string
  /** The private key, as PEM. */
  readonly key: string
  readonly notBeforeMs: number
  readonly notAfterMs: number
}

const CHAIN_LENGTH_MAX = 6

/**
 * Parses and validates the chain sent by the CA. Throws an AcmeError if it is not usable for
 * `names`.
 */
export function parseIssuedCertificate(
  text: string,
  { names, key }: { readonly names: readonly string[]; readonly key: string },
): IssuedCertificate {
  const [leaf, ...issuers] = parseChain(text)
  if (leaf === undefined) throw createCertificateError('is missing')
  if (!leaf.checkPrivateKey(createPrivateKey(key)))
    throw createCertificateError('does not match the private key')
  // Splitting on commas is safe, because Node.js escapes any comma inside a subject alternative
  // name.
  const subjectAltNames = leaf.subjectAltName?.toLowerCase().split(', ') ?? []
  const missingName = names.find((name) => !subjectAltNames.includes(`dns:${name.toLowerCase()}`))
  if (missingName !== undefined) throw createCertificateError(`does not cover ${missingName}`)
  if (issuers[0] !== undefined && !leaf.verify(issuers[0].publicKey)) {
    throw createCertificateError('is not signed by the next certificate in its chain')
  }
  const notAfterMs = Date.parse(leaf.validTo)
  if (!(notAfterMs > Date.now())) throw createCertificateError(`expired on ${leaf.validTo}`)
  const chain = [leaf, ...issuers].map((certificate) => certificate.toString()).join('')
  return { chain, key, notBeforeMs: Date.parse(leaf.validFrom), notAfterMs }
}

/** Returns the common names of a chain's root, which is the issuer of its last certificate. */
export function getRootNames(chain: string): string[] {
  return [parseChain(chain).at(-1)?.toLegacyObject().issuer.CN ?? []].flat()
}

function parseChain(text: string): X509Certificate[] {
  const blocks = text.split(/(?=-----BEGIN )/).filter((block) => block.startsWith('-----BEGIN '))
  if (blocks.length > CHAIN_LENGTH_MAX) throw createCertificateError('has a chain that is too long')
  try {
    // This also rejects a private key in the chain, as RFC 8555 §11.4 recommends.
    return blocks.map((block) => new X509Certificate(block))
  } catch {
    throw createCertificateError('has a chain that contains a PEM block that is not a certificate')
  }
}

function createCertificateError(reason: string): AcmeError {
  return new AcmeError('certificate', `the issued certificate ${reason}`)
}

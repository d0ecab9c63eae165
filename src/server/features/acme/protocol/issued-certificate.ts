import { createPrivateKey, X509Certificate } from 'node:crypto'
import { AcmeError } from './acme-error.ts'

/** A certificate that matches its key and names. Times are milliseconds since 1970. */
export interface IssuedCertificate {
  /** PEM: the certificate, then its issuers. */
  readonly chain: string
  /** PEM. */
  readonly key: string
  readonly notBeforeMs: number
  readonly notAfterMs: number
}

const CHAIN_LENGTH_MAX = 6

/** Checks the chain that an authority sent. Throws an AcmeError if it cannot serve the names. */
export function issuedCertificate(
  text: string,
  { names, key }: { readonly names: readonly string[]; readonly key: string },
): IssuedCertificate {
  const [leaf, ...issuers] = parseChain(text)
  if (leaf === undefined) throw unusable('is missing')
  if (!leaf.checkPrivateKey(createPrivateKey(key))) throw unusable('is for another key')
  // The split is safe: Node quotes a name that contains a comma, and escapes the comma.
  const covered = leaf.subjectAltName?.toLowerCase().split(', ') ?? []
  const missing = names.find((name) => !covered.includes(`dns:${name.toLowerCase()}`))
  if (missing !== undefined) throw unusable(`is not for ${missing}`)
  if (issuers[0] !== undefined && !leaf.verify(issuers[0].publicKey)) {
    throw unusable('is not signed by the next one in its chain')
  }
  const notAfterMs = Date.parse(leaf.validTo)
  if (!(notAfterMs > Date.now())) throw unusable(`expired on ${leaf.validTo}`)
  const chain = [leaf, ...issuers].map((certificate) => certificate.toString()).join('')
  return { chain, key, notBeforeMs: Date.parse(leaf.validFrom), notAfterMs }
}

/** The common names of the root that a chain leads to: the issuer of its last certificate. */
export function rootsOf(chain: string): string[] {
  return [parseChain(chain).at(-1)?.toLegacyObject().issuer.CN ?? []].flat()
}

function parseChain(text: string): X509Certificate[] {
  const blocks = text.split(/(?=-----BEGIN )/).filter((block) => block.startsWith('-----BEGIN '))
  if (blocks.length > CHAIN_LENGTH_MAX) throw unusable('has too long a chain')
  try {
    // This refuses a private key in the chain, as RFC 8555 §11.4 asks.
    return blocks.map((block) => new X509Certificate(block))
  } catch {
    throw unusable('has a chain with something other than certificates')
  }
}

function unusable(why: string): AcmeError {
  return new AcmeError('certificate', `the issued certificate ${why}`)
}

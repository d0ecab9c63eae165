import type { IncomingMessage } from 'node:http'
import { fileURLToPath } from 'node:url'
import { readText as readFileText } from '../../config/schema/read-text.ts'
import { readText, sendRequest } from '../../net/outbound/http-request.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import { CodedError } from '#std/errors.ts'
import { unquote } from '#std/key-text.ts'
import { isObject } from '#std/shape.ts'
import {
  describeTooShort,
  isSecretShorterThan,
  parseJwk,
  type VerificationKey,
} from './verification-key.ts'

/** Maximum size of a fetched document. Real key sets are only a few kilobytes. */
const DOCUMENT_BYTES_MAX = 256 * 1024
const KEYS_MAX = 100

/**
 * The Accept header. It prefers the JWKS media type (RFC 7517 §8.5) but allows any type, because
 * static file servers use other types.
 */
const ACCEPT_HEADER = 'application/jwk-set+json, application/json, */*;q=0.1'

/** Options for fetching a key set or metadata document. */
export interface FetchOptions {
  readonly tls?: ClientTls | undefined
  readonly token?: string | undefined
  readonly bytesMax?: number
}

/**
 * Reads a key set or issuer metadata from an http, https or file URL. Rejects with an Error whose
 * message is safe to log and contains none of the response body. The error code is `no-document` if
 * the server is up but has nothing at this URL.
 */
export async function readDocument(
  url: URL,
  timeoutMs: number,
  { tls, token, bytesMax = DOCUMENT_BYTES_MAX }: FetchOptions = {},
): Promise<string> {
  if (url.protocol === 'file:') return readJwksFile(url)
  const signal = AbortSignal.timeout(timeoutMs)
  let response: IncomingMessage | undefined
  try {
    const headers = { accept: ACCEPT_HEADER, ...(token && { authorization: `Bearer ${token}` }) }
    response = await sendRequest({ url, headers, tls, signal })
    const { statusCode: status = 0 } = response
    if (status !== 200) {
      response.destroy()
      const code = status >= 500 || status === 429 ? 'server-failed' : 'no-document'
      throw new CodedError(code, `the server responded with status ${status}`)
    }
    return await readText(response, bytesMax)
  } catch (error) {
    if (!signal.aborted && response?.complete === false && response.errored !== null) {
      throw new Error('the response was truncated', { cause: error })
    }
    // Replace the generic abort error with one that mentions the timeout.
    throw signal.aborted ? new Error('the request timed out') : error
  }
}

/** Reads a key set from a file URL. Throws an Error with the reason if the file is unreadable. */
export function readJwksFile(url: URL): string {
  const content = readFileText(fileURLToPath(url))
  if ('refused' in content) throw new Error(`the file ${content.refused}`)
  return content.text
}

/** The usable keys of a key set, and the reason each unusable key was skipped. */
export interface ParsedJwks {
  readonly keys: readonly VerificationKey[]
  readonly unusableReasons: readonly string[]
}

/**
 * Parses a key set (RFC 7517 §5). Keys that are not meant for signatures are skipped. A set with no
 * signature keys is valid and means that the issuer has withdrawn all its keys. Throws if the set
 * has signature keys but none is usable. If `isPublic`, secret keys are unusable, because anyone
 * who can read the set could sign with them (RFC 7517 §9.2).
 */
export function parseJwks(text: string, isPublic = false): ParsedJwks {
  const jwks = parseJwkList(text)
  if (jwks.length > KEYS_MAX) throw new Error(`the key set has more than ${KEYS_MAX} keys`)
  const keys: VerificationKey[] = []
  const unusableReasons: string[] = []
  jwks.forEach((jwk, index) => {
    const key = isObject(jwk) ? parseJwk(jwk) : { unusable: 'not a JSON object' }
    if (key === undefined) return
    if ('unusable' in key) unusableReasons.push(`${describeJwk(jwk, index)}: ${key.unusable}`)
    else if (isPublic && hasSecret(jwk))
      unusableReasons.push(`${describeJwk(jwk, index)}: ${SECRET_KEY_REASON}`)
    else keys.push(key)
  })
  if (keys.length === 0 && unusableReasons.length > 0)
    throw new Error('none of the keys can verify signatures')
  return { keys, unusableReasons }
}

/** Drops the HMAC keys that are shorter than `minKeyBytes`. Throws if that drops every key. */
export function withoutShortKeys(
  keys: readonly VerificationKey[],
  minKeyBytes: number,
): readonly VerificationKey[] {
  const keptKeys = keys.filter((key) => !isSecretShorterThan(key, minKeyBytes))
  if (keptKeys.length === 0 && keys.length > 0)
    throw new Error(`every key in the set ${describeTooShort(minKeyBytes)}`)
  return keptKeys
}

const SECRET_KEY_REASON = 'HMAC keys and private keys are not allowed in a public key set'

function hasSecret(jwk: unknown): boolean {
  return isObject(jwk) && (jwk['kty'] === 'oct' || 'd' in jwk)
}

/** Identifies a key in log messages by its key id, or else by its position. */
function describeJwk(jwk: unknown, index: number): string {
  const kid = isObject(jwk) ? jwk['kid'] : undefined
  return typeof kid === 'string' ? `key ${JSON.stringify(kid.slice(0, 100))}` : `key ${index + 1}`
}

function parseJwkList(text: string): readonly unknown[] {
  const document = parseJson(text)
  const jwks = isObject(document) ? document['keys'] : undefined
  if (!Array.isArray(jwks)) throw new Error('the document is not a key set (JWKS)')
  return jwks
}

/** Parses JSON. Discards the parser's error message, which quotes the possibly secret input. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(unquote(text))
  } catch {
    throw new CodedError('not-json', 'the document is not JSON')
  }
}

import { readText } from '../config/schema/read-text.ts'
import type { SecretText } from '../config/schema/secret-text.ts'
import { ClientTls } from '../net/tls/client-tls.ts'
import { describeError } from '../std/errors.ts'
import { isObject } from '../std/shape.ts'
import { type DocumentAccess, parseJson, readDocument } from './jwks-document.ts'

/** Where the keys of an issuer are. */
export interface IssuerLocation {
  readonly issuer: string
  /** '' or absent: the issuer's metadata says it. */
  readonly jwksUrl?: string
  /** The path of a PEM file. */
  readonly rootCas?: string
  /** In place of `rootCas`. */
  readonly tls?: { readonly current: ClientTls }
  readonly token?: SecretText
}

/** The first URL that is asked: the key set, or the metadata (OpenID Connect Discovery §4). */
export function firstUrlOf({ issuer, jwksUrl = '' }: IssuerLocation): URL {
  return new URL(jwksUrl || `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`)
}

/**
 * Reads the text of an issuer's key set. The metadata, the authorities and the token are read
 * again each time, since all of them change. Rejects like `readDocument`.
 */
export async function readIssuerKeys(location: IssuerLocation, timeoutMs: number): Promise<string> {
  const { issuer, jwksUrl = '', rootCas = '', token } = location
  const first = firstUrlOf(location)
  const tls = rootCas === '' ? location.tls?.current : trusting(rootCas)
  const accessTo = ({ origin }: URL): DocumentAccess => ({
    tls,
    token: token?.isSet === true && origin === first.origin ? token.reveal() : undefined,
  })
  const text = await readDocument(first, timeoutMs, accessTo(first))
  if (jwksUrl !== '') return text
  const url = keySetUrlIn(parseJson(text), issuer)
  try {
    return await readDocument(url, timeoutMs, accessTo(url))
  } catch (cause) {
    throw new Error(`its jwks_uri at ${url.origin}: ${describeError(cause)}`, { cause })
  }
}

function keySetUrlIn(metadata: unknown, issuer: string): URL {
  const { issuer: named, jwks_uri: uri } = isObject(metadata) ? metadata : {}
  // OpenID Connect Discovery §4.3: identical, also in a slash at the end.
  if (named !== issuer) {
    const found = typeof named === 'string' ? JSON.stringify(named.slice(0, 200)) : 'none'
    throw new Error(`the metadata is of another issuer: ${found}`)
  }
  if (typeof uri !== 'string' || !URL.canParse(uri)) throw new Error('the metadata has no jwks_uri')
  const url = new URL(uri)
  if (url.protocol === 'https:' || url.protocol === new URL(issuer).protocol) return url
  throw new Error('the jwks_uri of the metadata is not https')
}

function trusting(path: string): ClientTls {
  const content = readText(path)
  if ('refused' in content) throw new Error(`${path} ${content.refused}`)
  return new ClientTls({ rootCas: content.text })
}

import { readText } from '../../config/schema/read-text.ts'
import type { SecretText } from '../../config/schema/secret-text.ts'
import { ClientTls } from '../../net/tls/client-tls.ts'
import { describeError } from '#std/errors.ts'
import { type IssuerMetadata, getMetadataUrls, readMetadata } from './issuer-metadata.ts'
import { type FetchOptions, readDocument } from './jwks-document.ts'

/** Where and how to fetch an issuer's keys. */
export interface IssuerLocation {
  readonly issuer: string
  /** The key set (JWKS) URL. If empty or absent, it is discovered from the issuer's metadata. */
  readonly jwksUrl?: string
  /** Path to a PEM file of CA certificates. */
  readonly rootCas?: string
  /** Ready-made TLS settings for fetching the keys. Used if `rootCas` is not set. */
  readonly tls?: { readonly current: ClientTls }
  readonly token?: SecretText
}

/** Returns the first URL to fetch: the key set if configured, otherwise the issuer's metadata. */
export function getJwksOrMetadataUrl({ issuer, jwksUrl = '' }: IssuerLocation): URL {
  return jwksUrl === '' ? getMetadataUrls(issuer)[0] : new URL(jwksUrl)
}

/** The raw key set document, and the metadata used to discover it. */
export interface FetchedKeySet {
  readonly text: string
  readonly metadata?: IssuerMetadata
}

/**
 * Fetches an issuer's key set. The metadata, CA certificates and bearer token are re-read on every
 * call, since any of them can change. Rejects like `readDocument`.
 */
export async function readIssuerKeys(
  location: IssuerLocation,
  timeoutMs: number,
): Promise<FetchedKeySet> {
  const { issuer, jwksUrl = '', rootCas = '', token } = location
  const initialUrl = getJwksOrMetadataUrl(location)
  const tls = rootCas === '' ? location.tls?.current : loadRootCas(rootCas)
  const getFetchOptions = ({ origin }: URL): FetchOptions => ({
    tls,
    token: token?.isSet === true && origin === initialUrl.origin ? token.reveal() : undefined,
  })
  const read = async (url: URL): Promise<string> =>
    readDocument(url, timeoutMs, getFetchOptions(url))
  if (jwksUrl !== '') return { text: await read(initialUrl) }
  const metadata = await readMetadata(issuer, read)
  const url = parseJwksUri(metadata, issuer)
  try {
    return { text: await read(url), metadata }
  } catch (cause) {
    throw new Error(
      `cannot fetch the issuer's jwks_uri from ${url.origin}: ${describeError(cause)}`,
      { cause },
    )
  }
}

function parseJwksUri({ jwks_uri: uri }: IssuerMetadata, issuer: string): URL {
  if (typeof uri !== 'string' || !URL.canParse(uri)) throw new Error('the metadata has no jwks_uri')
  const url = new URL(uri)
  if (url.protocol === 'https:' || url.protocol === new URL(issuer).protocol) return url
  throw new Error("the jwks_uri in the issuer's metadata must use https")
}

/** Reads an issuer's `root_cas`. Throws if the file is unusable. */
export function loadRootCas(path: string): ClientTls {
  const content = readText(path)
  if ('refused' in content) throw new Error(`${path} ${content.refused}`)
  return new ClientTls({ rootCas: content.text })
}

import { CodedError, describeError, errorCode } from '#std/errors.ts'
import { isObject } from '#std/shape.ts'
import { parseJson } from './jwks-document.ts'

/** An issuer's discovery document (OpenID Connect Discovery §3, RFC 8414 §2). */
export interface IssuerMetadata extends Readonly<Record<string, unknown>> {
  /** The issuer exactly as it appears in tokens, which may differ from the configured spelling. */
  readonly issuer: string
}

/** Error code for metadata whose issuer does not match the configured one. */
export const ISSUER_MISMATCH = 'other-issuer'

const ENTRA_URL = 'https://login.microsoftonline.com/'
const OPENID_METADATA_PATH = '/.well-known/openid-configuration'
const OAUTH_METADATA_PATH = '/.well-known/oauth-authorization-server'

/**
 * Issuers that can be reached under an alias. Microsoft also serves a tenant's metadata under its
 * domain name, and Azure AD B2C metadata under a policy name. In both cases the metadata identifies
 * the issuer by tenant id.
 */
const ALIASED_ISSUERS = /^https:\/\/(?:login\.microsoftonline\.com|[\w.-]+\.b2clogin\.com)\//

/**
 * Returns the candidate metadata URLs in the order to try them. OpenID Connect Discovery §4 appends
 * the well-known path to the issuer, whereas RFC 8414 §3.1 and §5 insert it before the issuer's
 * path. An issuer that is already a well-known URL is used as is.
 */
export function getMetadataUrls(issuer: string): [URL, ...URL[]] {
  if (isMetadataUrl(issuer)) return [new URL(issuer)]
  const { origin, pathname } = new URL(issuer)
  const path = pathname.replace(/\/$/, '')
  const fallbackPaths =
    path === ''
      ? [OAUTH_METADATA_PATH]
      : [OAUTH_METADATA_PATH + path, OPENID_METADATA_PATH + path, path + OAUTH_METADATA_PATH]
  return [
    new URL(origin + path + OPENID_METADATA_PATH),
    ...fallbackPaths.map((each) => new URL(origin + each)),
  ]
}

/**
 * Fetches an issuer's discovery document, trying each candidate URL in turn. Stops at the first
 * error that is not specific to one URL. `read` must reject with the same error codes as
 * `readDocument`. `allowMultiTenant` accepts Entra's multi-tenant issuer.
 */
export async function readMetadata(
  issuer: string,
  read: (url: URL) => Promise<string>,
  allowMultiTenant = false,
): Promise<IssuerMetadata> {
  const failures: string[] = []
  let mismatchError: Error | undefined
  for (const url of getMetadataUrls(issuer)) {
    try {
      const document = parseJson(await read(url))
      if (isMetadata(document)) {
        const isAccepted = isMultiTenantIssuer(document.issuer)
          ? allowMultiTenant && issuer.startsWith(ENTRA_URL)
          : issuerMatches(issuer, document.issuer)
        if (isAccepted) return document
        mismatchError ??= issuerMismatchError(issuer, document.issuer)
      } else failures.push(`${url.pathname}: the document has no "issuer" property`)
    } catch (error) {
      const code = errorCode(error)
      if (code !== 'no-document' && code !== 'not-json') throw mismatchError ?? error
      failures.push(`${url.pathname}: ${describeError(error)}`)
    }
  }
  throw mismatchError ?? new Error(`found no OIDC discovery metadata: ${failures.join('; ')}`)
}

/**
 * Returns the issuer as written and, if it is a URL, also with its trailing slash added or removed.
 */
export function getIssuerVariants(issuer: string): string[] {
  if (!/^https?:\/\//.test(issuer)) return [issuer]
  return [issuer, issuer.endsWith('/') ? issuer.slice(0, -1) : `${issuer}/`]
}

function isMetadata(document: unknown): document is IssuerMetadata {
  return isObject(document) && typeof document['issuer'] === 'string'
}

function isMetadataUrl(url: string): boolean {
  return url.includes('/.well-known/')
}

/**
 * Whether the metadata's issuer matches the configured one. Discovery §4.3 and RFC 8414 §3.3
 * require them to be identical, so that one issuer cannot impersonate another. Issuers that differ
 * only in a trailing slash share a metadata URL and are treated as equal.
 */
function issuerMatches(expected: string, actual: string): boolean {
  if (!URL.canParse(actual)) return false
  const { href } = new URL(expected)
  if (isMetadataUrl(expected) || ALIASED_ISSUERS.test(href)) return true
  return getIssuerVariants(href).includes(new URL(actual).href)
}

/**
 * Whether this is Entra's multi-tenant issuer (`common` or `organizations`), whose tokens have
 * their own tenant id in place of `{tenantid}`. Anyone can create an Entra tenant and name its
 * users and roles, so only the login feature accepts this issuer.
 */
export function isMultiTenantIssuer(issuer: string): boolean {
  return issuer.includes('{tenantid}')
}

function issuerMismatchError(expected: string, actual: string): Error {
  const hint = isMultiTenantIssuer(actual)
    ? "; that is Entra's multi-tenant issuer, so use your own Entra tenant id in the issuer URL"
    : ''
  const quotedIssuer = JSON.stringify(actual.slice(0, 200))
  const detail = `expected ${JSON.stringify(expected)}, found ${quotedIssuer}`
  return new CodedError(
    ISSUER_MISMATCH,
    `issuer mismatch in the discovery metadata: ${detail}${hint}`,
  )
}

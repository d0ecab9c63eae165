import { SHARE_LINK_PARAMETER } from '#io/auth/tokens/link-claim.ts'
import { isHeader, type RawHeaders } from '#core/http/headers.ts'
import { URL_HEADERS } from '#io/log/redaction.ts'

/** The share link credentials of a request. Only access control may read them. */
export interface LinkTokens {
  readonly urlToken: string | undefined
  /** The share link cookies as `name=value`, in the order in which the client sent them. */
  readonly cookies: readonly string[]
}

interface StrippedHead {
  readonly target: string
  readonly headers: Readonly<RawHeaders>
  readonly linkTokens?: LinkTokens
}

/**
 * Matches only share link cookies. Other Piko cookies may belong to a Piko dashboard behind the
 * tunnel.
 */
export const LINK_COOKIE = /^[\s=]*__host-piko-link/i

/** Builds a pattern for `text` in which each character may be percent-encoded, even repeatedly. */
function inAnyEncoding(text: string): string {
  return text.replaceAll(/./g, (char) => `(?:[${char}]|%(?:25)*${char.charCodeAt(0).toString(16)})`)
}

const NAME = new RegExp(inAnyEncoding(`${SHARE_LINK_PARAMETER}=`), 'i')
const SEPARATOR = ['&amp;', '&', '?'].map((text) => inAnyEncoding(text)).join('|')
const PARAMETER = new RegExp(`(${SEPARATOR})?${NAME.source}`, 'gi')

/**
 * Moves share link tokens out of a request's target and headers. Every EdgeRequest is built from
 * the result, so no token can reach a log, a trace or a service, whichever step answers.
 */
export function extractLinkTokens(head: Omit<StrippedHead, 'linkTokens'>): StrippedHead {
  if (!mayContainToken(head)) return head
  const headers: RawHeaders = []
  const cookies: string[] = []
  for (let i = 0; i < head.headers.length; i += 2) {
    const name = head.headers[i] as string
    const value = head.headers[i + 1] as string
    // A service worker can serve the share link's URL itself, which then becomes the Referer.
    // A proxy in front may repeat the target in a header such as X-Original-URI.
    if (URL_HEADERS.has(name.toLowerCase()) && NAME.test(value)) continue
    if (!isHeader(name, 'cookie')) {
      headers.push(name, value)
      continue
    }
    const otherCookies: string[] = []
    for (const cookie of value.split(';')) {
      // Trim only the separator's space. A sibling host can set a name that starts with U+00A0.
      if (LINK_COOKIE.test(cookie)) cookies.push(cookie.replace(/^ /, ''))
      else otherCookies.push(cookie)
    }
    if (otherCookies.length > 0) headers.push(name, otherCookies.join(';').replace(/^ /, ''))
  }
  const { target, urlToken } = splitTarget(head.target)
  return { target, headers, linkTokens: { urlToken, cookies } }
}

function mayContainToken({ target, headers }: StrippedHead): boolean {
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    const value = headers[i + 1] as string
    if (isHeader(name, 'cookie') && value.includes(SHARE_LINK_PARAMETER)) return true
    if (isHeader(name, 'referer') && NAME.test(value)) return true
  }
  return NAME.test(target)
}

function splitTarget(target: string): { target: string; urlToken?: string } {
  const match = findParameter(target)
  if (match === undefined) return { target }
  const [value = '', ...rest] = target.slice(match.index + match[0].length).split('&')
  const suffix = rest.length === 0 ? '' : (match[1] ?? '&') + rest.join('&')
  const stripped = target.slice(0, match.index) + suffix
  return {
    // A valid link never has the parameter twice, so drop everything from a second occurrence on.
    target: stripped.slice(0, findParameter(stripped)?.index),
    urlToken: value.split('%', 1)[0] ?? '',
  }
}

/**
 * Finds the share link parameter, even if a client has escaped it or moved it into the path. A link
 * that is escaped inside another parameter's value (`?url=…%3Fpiko-link%3D…`) is the service's data
 * and stays. Piko logs no queries.
 */
function findParameter(target: string): RegExpExecArray | undefined {
  const queryIndex = target.indexOf('?')
  for (const match of target.matchAll(PARAMETER)) {
    const [text, separator] = match
    const isInPath = queryIndex < 0 || match.index < queryIndex
    const isParameter =
      separator === undefined
        ? isInPath && target.startsWith('eyJ', match.index + text.length) // The start of a JWT.
        : isInPath || !separator.startsWith('%') || text.endsWith('=')
    if (isParameter) return match
  }
  return undefined
}

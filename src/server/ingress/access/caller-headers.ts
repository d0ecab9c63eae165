import { type RawHeaders, headerValue, headerValues } from '#core/http/headers.ts'
import { PATH_OVERRIDE_HEADERS } from '#core/http/path-headers.ts'
import { decodeUtf8Header } from '#io/net/http/latin1.ts'
import {
  isHeaderVariant,
  FORWARD_AUTH_CONVENTIONS,
  isForwardAuthHeader,
} from '../edge/identity-headers.ts'
import type { Caller } from './caller.ts'
import { hasPath } from './rules/rule-selection.ts'
import type { AccessRule } from './rules/settings.ts'

/** On an endpoint with access rules, only Piko may set these headers. */
const PIKO_IDENTITY_HEADERS = ['x-forwarded-user', 'x-forwarded-email', 'x-forwarded-groups']

/**
 * Services verify these headers themselves, so they are forwarded unless a forward auth server
 * replaces them.
 */
const CREDENTIAL_HEADERS = new Set(['authorization', 'cookie'])

/** The maximum size of an identity header's value. Many servers reject longer headers. */
const VALUE_BYTES_MAX = 8_000

const NO_HEADERS: Readonly<RawHeaders> = []

/** Caches the reserved-header predicate for each endpoint's rule list. */
const reservedHeaderCache = new WeakMap<readonly AccessRule[], (name: string) => boolean>()

/**
 * Caches each caller's headers. Sessions and tokens reuse the same caller object across requests.
 */
const callerHeaderCache = new WeakMap<Caller, Readonly<RawHeaders>>()

/** Extracts the caller, if any, from the response headers of a forward auth server. */
export function parseForwardAuthCaller(headers: Readonly<RawHeaders>): Caller | undefined {
  const candidates = FORWARD_AUTH_CONVENTIONS.map(({ prefix, user, separator }) => {
    const readHeader = (name: string): string =>
      decodeUtf8Header(headerValue(headers, prefix + name) ?? '')
    const groups = headerValues(headers, `${prefix}groups`).flatMap((list) => list.split(separator))
    const names = groups.map((group) => decodeUtf8Header(group).trim()).filter(Boolean)
    return { user: readHeader(user), email: readHeader('email'), groups: names }
  })
  const email = candidates.find((candidate) => candidate.email !== '')?.email
  const subject = candidates.find((candidate) => candidate.user !== '')?.user ?? email
  if (subject === undefined) return undefined
  const groups = candidates.find((candidate) => candidate.groups.length > 0)?.groups ?? []
  return { subject, email, groups }
}

/**
 * Removes the client headers that only Piko or a forward auth server may send to an endpoint with
 * these rules. This applies to all of the endpoint's paths, since one service handles them all.
 */
export function withoutReservedHeaders(
  headers: Readonly<RawHeaders>,
  rules: readonly AccessRule[],
): Readonly<RawHeaders> {
  let isReserved = reservedHeaderCache.get(rules)
  if (isReserved === undefined)
    reservedHeaderCache.set(rules, (isReserved = buildReservedMatcher(rules)))
  return removeHeaders(headers, isReserved)
}

/**
 * Removes the headers with the given names, including variants that differ in case or separators.
 */
export function withoutNamedHeaders(
  headers: Readonly<RawHeaders>,
  names: readonly string[],
): Readonly<RawHeaders> {
  const lowerNames = names.map((name) => name.toLowerCase())
  return removeHeaders(headers, (name) => matchesAnyName(name, lowerNames))
}

/**
 * Builds the identity headers for a caller. An overlong value is omitted, because a truncated one
 * could identify someone else.
 */
export function buildCallerHeaders(caller: Caller | undefined): Readonly<RawHeaders> {
  if (caller === undefined) return NO_HEADERS
  const cachedHeaders = callerHeaderCache.get(caller)
  if (cachedHeaders !== undefined) return cachedHeaders
  const { subject, name = subject, email = '', groups = [] } = caller
  const headers: RawHeaders = []
  const add = (headerName: string, value: string): void => {
    if (value !== '' && value.length <= VALUE_BYTES_MAX) headers.push(headerName, value)
  }
  add('X-Forwarded-User', escapeHeaderValue(name))
  add('X-Forwarded-Email', escapeHeaderValue(email))
  add('X-Forwarded-Groups', truncateList(groups.map((group) => escapeHeaderValue(group)).join(',')))
  callerHeaderCache.set(caller, headers)
  return headers
}

function buildReservedMatcher(rules: readonly AccessRule[]): (name: string) => boolean {
  const forwardedNames = rules.flatMap((rule) =>
    rule.forwardHeaders.map((name) => name.toLowerCase()),
  )
  const names = [
    ...PIKO_IDENTITY_HEADERS,
    ...(rules.some(hasPath) ? PATH_OVERRIDE_HEADERS : []),
    ...forwardedNames.filter((name) => !CREDENTIAL_HEADERS.has(name)),
  ]
  const hasForward = rules.some(({ allow }) => allow.includes('forward'))
  return (name) => matchesAnyName(name, names) || (hasForward && isForwardAuthHeader(name))
}

function matchesAnyName(name: string, lowerNames: readonly string[]): boolean {
  return lowerNames.some((lowerName) => isHeaderVariant(name, lowerName))
}

/** Removes the matching headers. Returns the same array if none match. */
function removeHeaders(
  headers: Readonly<RawHeaders>,
  shouldRemove: (name: string) => boolean,
): Readonly<RawHeaders> {
  let keptHeaders: RawHeaders | undefined
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    if (shouldRemove(name)) keptHeaders ??= headers.slice(0, i)
    else keptHeaders?.push(name, headers[i + 1] as string)
  }
  return keptHeaders ?? headers
}

/**
 * Percent-encodes characters that would terminate a header or list item, or be trimmed or
 * misinterpreted.
 */
function escapeHeaderValue(text: string): string {
  if (/^[\w.@:/+=|-]*$/.test(text)) return text
  return text.replaceAll(/[^ -~]+|[%,"]|^ | $/g, (match) =>
    Buffer.from(match).toString('hex').toUpperCase().replaceAll(/../g, '%$&'),
  )
}

function truncateList(list: string): string {
  if (list.length <= VALUE_BYTES_MAX) return list
  return list.slice(0, Math.max(0, list.lastIndexOf(',', VALUE_BYTES_MAX)))
}

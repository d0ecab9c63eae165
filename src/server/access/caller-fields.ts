import { type Fields, fieldValue, fieldValues } from '../../http/fields.ts'
import { PATH_FIELDS } from '../../http/request-path.ts'
import { beginsLike, isSpellingOf } from '../edge/identity-fields.ts'
import type { Caller } from './caller.ts'
import { hasPath } from './rules/rule-choice.ts'
import type { AccessRule } from './rules/settings.ts'

/**
 * The identity headers that forward auth servers use. Piko reads them from the auth response. It
 * also strips them from client requests, because a service configured for that auth server trusts
 * them.
 */
const FORWARD_SERVERS = [
  // Traefik's convention, which Piko also uses.
  { prefix: 'x-forwarded-', user: 'user', separator: ',', others: ['preferred-username'] },
  // oauth2-proxy
  { prefix: 'x-auth-request-', user: 'user', separator: ',', others: 'all' },
  // Authelia
  { prefix: 'remote-', user: 'user', separator: ',', others: ['name'] },
  { prefix: 'x-authentik-', user: 'username', separator: '|', others: 'all' },
] as const

const FORWARD_PREFIXES = FORWARD_SERVERS.flatMap(({ prefix, others }) =>
  others === 'all' ? prefix : [],
)
const FORWARD_NAMES = FORWARD_SERVERS.flatMap(({ prefix, user, others }) =>
  [user, 'email', 'groups', ...(others === 'all' ? [] : others)].map((name) => prefix + name),
)

/** On an endpoint with access rules, only Piko may set these headers. */
const OWN_NAMES = ['x-forwarded-user', 'x-forwarded-email', 'x-forwarded-groups']

/**
 * Services verify these headers themselves, so they are forwarded unless a forward auth server
 * replaces them.
 */
const CREDENTIALS = new Set(['authorization', 'cookie'])

/** Many servers reject longer headers. */
const VALUE_BYTES_MAX = 8_000

const NONE: Readonly<Fields> = []

/** Caches the reserved-header predicate for each endpoint's rule list. */
const reserved = new WeakMap<readonly AccessRule[], (name: string) => boolean>()

/**
 * Caches each caller's headers. Sessions and tokens reuse the same caller object across requests.
 */
const written = new WeakMap<Caller, Readonly<Fields>>()

/** Extracts the caller, if any, from the response headers of a forward auth server. */
export function forwardedCaller(fields: Readonly<Fields>): Caller | undefined {
  const named = FORWARD_SERVERS.map(({ prefix, user, separator }) => {
    const text = (name: string): string => utf8Of(fieldValue(fields, prefix + name) ?? '')
    const groups = fieldValues(fields, `${prefix}groups`).flatMap((list) => list.split(separator))
    const names = groups.map((group) => utf8Of(group).trim()).filter(Boolean)
    return { user: text(user), email: text('email'), groups: names }
  })
  const email = named.find((one) => one.email !== '')?.email
  const subject = named.find((one) => one.user !== '')?.user ?? email
  if (subject === undefined) return undefined
  const groups = named.find((one) => one.groups.length > 0)?.groups ?? []
  return { subject, email, groups }
}

/** Whether `name` is a forward auth identity header, in any spelling. */
export function isOfForwardServer(name: string): boolean {
  return isAmong(name, FORWARD_NAMES) || FORWARD_PREFIXES.some((start) => beginsLike(name, start))
}

/**
 * Removes the client headers that only Piko or a forward auth server may send to an endpoint with
 * these rules. This applies to all of the endpoint's paths, since one service handles them all.
 */
export function withoutReserved(
  fields: Readonly<Fields>,
  rules: readonly AccessRule[],
): Readonly<Fields> {
  let isReserved = reserved.get(rules)
  if (isReserved === undefined) reserved.set(rules, (isReserved = reservedBy(rules)))
  return without(fields, isReserved)
}

/** Removes the headers with the given names, in any spelling. */
export function withoutNamed(fields: Readonly<Fields>, names: readonly string[]): Readonly<Fields> {
  const lowerNames = names.map((name) => name.toLowerCase())
  return without(fields, (name) => isAmong(name, lowerNames))
}

/**
 * Builds the identity headers for a caller. An overlong value is omitted, because a truncated one
 * could identify someone else.
 */
export function callerFields(caller: Caller | undefined): Readonly<Fields> {
  if (caller === undefined) return NONE
  const known = written.get(caller)
  if (known !== undefined) return known
  const { subject, name = subject, email = '', groups = [] } = caller
  const fields: Fields = []
  const add = (field: string, value: string): void => {
    if (value !== '' && value.length <= VALUE_BYTES_MAX) fields.push(field, value)
  }
  add('X-Forwarded-User', escaped(name))
  add('X-Forwarded-Email', escaped(email))
  add('X-Forwarded-Groups', wholeMembers(groups.map((group) => escaped(group)).join(',')))
  written.set(caller, fields)
  return fields
}

function reservedBy(rules: readonly AccessRule[]): (name: string) => boolean {
  const chosen = rules.flatMap((rule) => rule.forwardHeaders.map((name) => name.toLowerCase()))
  const names = [
    ...OWN_NAMES,
    ...(rules.some(hasPath) ? PATH_FIELDS : []),
    ...chosen.filter((name) => !CREDENTIALS.has(name)),
  ]
  const hasForward = rules.some(({ allow }) => allow.includes('forward'))
  return (name) => isAmong(name, names) || (hasForward && isOfForwardServer(name))
}

function isAmong(name: string, lowerNames: readonly string[]): boolean {
  return lowerNames.some((lowerName) => isSpellingOf(name, lowerName))
}

/** Removes the matching headers. Returns the same array if none match. */
function without(fields: Readonly<Fields>, goes: (name: string) => boolean): Readonly<Fields> {
  let kept: Fields | undefined
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    if (goes(name)) kept ??= fields.slice(0, i)
    else kept?.push(name, fields[i + 1] as string)
  }
  return kept ?? fields
}

/**
 * Percent-encodes characters that would terminate a header or list item, or be trimmed or
 * misinterpreted.
 */
function escaped(text: string): string {
  if (/^[\w.@:/+=|-]*$/.test(text)) return text
  return text.replaceAll(/[^ -~]+|[%,"]|^ | $/g, (found) =>
    Buffer.from(found).toString('hex').toUpperCase().replaceAll(/../g, '%$&'),
  )
}

function wholeMembers(list: string): string {
  if (list.length <= VALUE_BYTES_MAX) return list
  return list.slice(0, Math.max(0, list.lastIndexOf(',', VALUE_BYTES_MAX)))
}

function utf8Of(latin1: string): string {
  return Buffer.from(latin1, 'latin1').toString()
}

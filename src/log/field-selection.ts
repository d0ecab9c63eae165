import type { Fields } from '../http/fields.ts'
import { detached } from './detached.ts'
import { JsonBytes } from './json-bytes.ts'

/**
 * Selects the headers to log: those in the allow list (`*` for all), or all except those in the
 * block list. If both are empty, none are logged.
 */
export interface HeaderFilter {
  readonly allowList: readonly string[]
  readonly blockList: readonly string[]
}

/**
 * Matches headers that carry credentials, by words in their names: `Authorization`, `Set-Cookie`,
 * `X-Api-Key`, `X-Vault-Token`, `Mcp-Session-Id` and so on. Their presence is logged, but never
 * their values.
 */
const REDACTED = new RegExp(
  '(^|-)(' +
    'authorization|cookie2?|(access)?token|secret|password|credentials?|session|jwt|oidc-data|' +
    '(api|auth|access|subscription|functions)-?key|auth$' +
    ')($|-)',
)

/** Headers that contain URLs. Like the request target, their queries may contain credentials. */
const URLS: ReadonlySet<string> = new Set([
  'referer',
  'location',
  'content-location',
  'refresh',
  // The original request target, as passed on by proxies in front of Piko.
  'x-forwarded-uri',
  'x-original-uri',
  'x-original-url',
  'x-rewrite-url',
  'x-envoy-original-path',
])

/** How a header is logged. */
interface Logged {
  /** The pre-encoded JSON before the values, e.g. `"Content-Type":[`. */
  readonly opening: Uint8Array
  readonly kind: 'plain' | 'redacted' | 'url'
}

/** The cached logging decision for one header name. */
interface Decision {
  /** The name as spelled in the request. */
  readonly name: string
  /** Undefined if the header is not logged. */
  readonly logged: Logged | undefined
}

const BRACE_OPEN = Buffer.from('{')
const BRACE_CLOSE = Buffer.from('}')
const BRACKET_CLOSE = Buffer.from(']')
const COMMA = Buffer.from(',')
const REDACTION = Buffer.from('"[redacted]"')

/** Maximum number of cached header names. Real traffic has far fewer. */
const NAMES_MAX = 1_000

/** Decides whether and how each header is logged, caching the decision by name. */
export class FieldSelection {
  private readonly allowed: ReadonlySet<string>
  private readonly blocked: ReadonlySet<string>
  private readonly byName = new Map<string, Decision>()
  private readonly byLowerName = new Map<string, Logged>()
  /**
   * The decisions for the most recent headers, by position. Consecutive requests often have the
   * same headers.
   */
  private readonly decisions: Decision[] = []
  /** Scratch buffer for `read`. */
  private json: JsonBytes | undefined

  /** Whether any header can be logged. */
  readonly isUsed: boolean

  constructor({ allowList, blockList }: HeaderFilter) {
    this.isUsed = allowList.length + blockList.length > 0
    this.allowed = new Set(allowList.map((name) => name.toLowerCase()))
    this.blocked = new Set(blockList.map((name) => name.toLowerCase()))
  }

  /**
   * Writes the selected headers as JSON, e.g. `{"Content-Type":["text/plain"]}`. Values are grouped
   * by case-insensitive name.
   */
  write(fields: Readonly<Fields>, json: JsonBytes): void {
    this.decideAll(fields)
    json.raw(BRACE_OPEN)
    let isFirst = true
    for (let at = 0; at < this.decisions.length; at += 1) {
      const logged = this.decisions[at]?.logged
      if (logged === undefined || this.isBefore(at, logged)) continue
      if (!isFirst) json.raw(COMMA)
      isFirst = false
      json.raw(logged.opening)
      this.writeValues(fields, at, logged, json)
      json.raw(BRACKET_CLOSE)
    }
    json.raw(BRACE_CLOSE)
  }

  /** Returns the selected headers as an object, grouped by case-insensitive name. */
  read(fields: Readonly<Fields>): Readonly<Record<string, readonly string[]>> {
    this.json ??= new JsonBytes()
    this.json.clear()
    this.write(fields, this.json)
    return JSON.parse(Buffer.from(this.json.bytes).toString()) as Record<string, string[]>
  }

  private decideAll(fields: Readonly<Fields>): void {
    const { decisions } = this
    const count = fields.length / 2
    if (decisions.length > count) decisions.length = count
    for (let at = 0; at < count; at += 1) {
      const name = fields[2 * at] as string
      if (decisions[at]?.name !== name) decisions[at] = this.byName.get(name) ?? this.learn(name)
    }
  }

  private isBefore(end: number, logged: Logged): boolean {
    for (let at = 0; at < end; at += 1) if (this.decisions[at]?.logged === logged) return true
    return false
  }

  /** Writes, in order, the values of all headers with the same name as the one at index `first`. */
  private writeValues(
    fields: Readonly<Fields>,
    first: number,
    logged: Logged,
    json: JsonBytes,
  ): void {
    for (let at = first; at < this.decisions.length; at += 1) {
      if (this.decisions[at]?.logged !== logged) continue
      if (at > first) json.raw(COMMA)
      const value = fields[2 * at + 1] as string
      if (logged.kind === 'redacted') json.raw(REDACTION)
      else json.string(logged.kind === 'url' ? withoutSecrets(value) : value)
    }
  }

  private learn(written: string): Decision {
    const name = detached(written)
    const lowerName = name.toLowerCase()
    const isAllowed = this.allowed.has(lowerName) || this.allowed.has('*')
    const isLogged = this.allowed.size > 0 ? isAllowed : !this.blocked.has(lowerName)
    const decision = { name, logged: isLogged ? this.loggedAs(lowerName) : undefined }
    if (this.byName.size < NAMES_MAX) this.byName.set(name, decision)
    return decision
  }

  /**
   * Returns the same object for every casing of a name, so that names can be compared by identity.
   */
  private loggedAs(lowerName: string): Logged {
    let logged = this.byLowerName.get(lowerName)
    if (logged === undefined) {
      const opening = Buffer.from(`${JSON.stringify(canonicalName(lowerName))}:[`)
      logged = { opening, kind: kindOf(lowerName) }
      if (this.byLowerName.size < NAMES_MAX) this.byLowerName.set(lowerName, logged)
    }
    return logged
  }
}

function kindOf(lowerName: string): Logged['kind'] {
  if (REDACTED.test(lowerName)) return 'redacted'
  return URLS.has(lowerName) ? 'url' : 'plain'
}

/**
 * Canonicalizes a header name (`content-type` → `Content-Type`), as log queries written for the Go
 * Piko expect.
 */
function canonicalName(lowerName: string): string {
  return lowerName.replace(/(^|-)[a-z]/g, (start) => start.toUpperCase())
}

/** Strips a URL's userinfo, query and fragment. OAuth can put tokens in the fragment. */
function withoutSecrets(url: string): string {
  return url.replace(/[?#].*/s, '').replace(/(?<=\/\/)[^/]*@/, '')
}

/** Strips the query, which may contain secrets, from a URL or request target. */
export function withoutQuery(target: string): string {
  const query = target.indexOf('?')
  return query === -1 ? target : target.slice(0, query)
}

import { INCREMENTAL, NEVER_INDEXED, NOT_INDEXED, type Representation } from './representation.ts'
import { STATIC_TABLE } from './static-table.ts'

/** How the encoder writes a field that no table holds. */
export interface Indexing {
  /** The first index of the name in the static table, or 0. Its other values follow it. */
  readonly staticIndex: number
  readonly literal: Representation
}

/**
 * Whoever can add fields to a connection and see the size of its blocks can test guesses of a value
 * in the table (RFC 7541 §7.1). These names stay out of it.
 */
const CREDENTIALS = ['authorization', 'proxy-authorization', 'x-piko-authorization', 'set-cookie']

/** A shorter cookie could be guessed (§7.1.3). Longer ones are most of a browser's request. */
const INDEXED_COOKIE_BYTES_MIN = 20

/** The values of these names would only evict entries that are used again. */
const RARELY_REPEATED = [
  ':path',
  'age',
  'content-length',
  'content-range',
  'etag',
  'grpc-timeout',
  'if-match',
  'if-modified-since',
  'if-none-match',
  'if-range',
  'if-unmodified-since',
  'last-modified',
  'location',
  'range',
  'traceparent',
  'x-request-id',
]

const OTHER_NAME: Indexing = { staticIndex: 0, literal: INCREMENTAL }

const RULES = new Map<string, Indexing>()
addRules(
  STATIC_TABLE.map(({ name }) => name),
  INCREMENTAL,
)
addRules(RARELY_REPEATED, NOT_INDEXED)
addRules(CREDENTIALS, NEVER_INDEXED)

const COOKIE = ruleOf('cookie')
const SHORT_COOKIE: Indexing = { staticIndex: COOKIE.staticIndex, literal: NEVER_INDEXED }

function addRules(names: readonly string[], literal: Representation): void {
  for (const name of names) {
    const staticIndex = STATIC_TABLE.findIndex((entry) => entry.name === name) + 1
    RULES.set(name, { staticIndex, literal })
  }
}

function ruleOf(name: string): Indexing {
  return RULES.get(name) ?? OTHER_NAME
}

/** Decides whether a field may enter the dynamic table. */
export function indexingOf(name: string, value: string): Indexing {
  const rule = ruleOf(name)
  return rule === COOKIE && value.length < INDEXED_COOKIE_BYTES_MIN ? SHORT_COOKIE : rule
}

import {
  INCREMENTAL_INDEXING,
  NEVER_INDEXED,
  NOT_INDEXED,
  type Representation,
} from './representation.ts'
import { STATIC_TABLE } from './static-table.ts'

/** How the encoder represents a field that is not in either table. */
export interface IndexingRule {
  /** The first static table index with this name, or 0. Entries with the same name are adjacent. */
  readonly staticIndex: number
  readonly literal: Representation
}

/**
 * Sensitive headers, which are never indexed. An attacker who can inject headers and observe block
 * sizes could otherwise guess values in the dynamic table (RFC 7541 §7.1).
 */
const SENSITIVE_HEADERS = [
  'authorization',
  'proxy-authorization',
  'x-piko-authorization',
  'set-cookie',
]

/**
 * Minimum length for a cookie to be indexed. Shorter cookies could be guessed (RFC 7541 §7.1.3).
 * Longer cookies are worth indexing, since they make up most of a browser request.
 */
const INDEXED_COOKIE_BYTES_MIN = 20

/** Values of these fields rarely repeat, so indexing them would only evict useful entries. */
const RARELY_REPEATED_HEADERS = [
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

const DEFAULT_INDEXING: IndexingRule = { staticIndex: 0, literal: INCREMENTAL_INDEXING }

const RULES = new Map<string, IndexingRule>()
addRules(
  STATIC_TABLE.map(({ name }) => name),
  INCREMENTAL_INDEXING,
)
addRules(RARELY_REPEATED_HEADERS, NOT_INDEXED)
addRules(SENSITIVE_HEADERS, NEVER_INDEXED)

const COOKIE_RULE = findRule('cookie')
const SHORT_COOKIE_RULE: IndexingRule = {
  staticIndex: COOKIE_RULE.staticIndex,
  literal: NEVER_INDEXED,
}

function addRules(names: readonly string[], literal: Representation): void {
  for (const name of names) {
    const staticIndex = STATIC_TABLE.findIndex((entry) => entry.name === name) + 1
    RULES.set(name, { staticIndex, literal })
  }
}

function findRule(name: string): IndexingRule {
  return RULES.get(name) ?? DEFAULT_INDEXING
}

/** Decides whether a field may enter the dynamic table. */
export function chooseIndexing(name: string, value: string): IndexingRule {
  const rule = findRule(name)
  return rule === COOKIE_RULE && value.length < INDEXED_COOKIE_BYTES_MIN ? SHORT_COOKIE_RULE : rule
}

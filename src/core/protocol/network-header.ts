import { isObject, tryParseJson, shapeValidator } from '#std/shape.ts'
import { decodeTargetHeader, type TargetHeader } from './target-header.ts'
import { parseTarget } from './target.ts'
import { escapeUnicode } from '#std/unicode-escape.ts'

/** A network service's definition, which a node sends to the network's agent. */
export interface ServiceDefinition {
  /** Identifies one revision of one service. Each key has its own connection pool. */
  readonly key: string
  /** The service's endpoint ID, for the agent's log. */
  readonly id: string
  /** The target, as `host:port`. */
  readonly target: string
  /** `tcp`, `http` or `https`. */
  readonly protocol: string
  /** The Host header mode: `preserve`, `rewrite`, or a literal value to send to the target. */
  readonly host: string
  readonly serverName?: string | undefined
  /** Trusted root CAs, in PEM format. */
  readonly rootCas?: string | undefined
  readonly insecureSkipVerify?: boolean | undefined
}

/**
 * A node's status query to a network's agent. It asks for the allowlist and for each service's
 * reachability.
 */
export interface NetworkQuery {
  readonly wantsList: boolean
  readonly services: readonly ServiceDefinition[]
}

export interface NetworkQueryResponse {
  /** The allowlist. Omitted if the agent withholds it or it was not requested. */
  readonly allow?: readonly string[] | undefined
  /** For each service in the query, why its target is unreachable, or '' if it is reachable. */
  readonly causes: readonly string[]
}

/**
 * The header line at the start of each stream to a network agent (`piko agent network`). Listeners
 * with `network-services` accept the following lines in addition to the target header
 * (target-header.ts):
 *
 *     =request <key> <definition>\n       one HTTP request follows; its connection is pooled
 *     =request <key>\n                    the same, if the agent has cached the definition
 *     =connection <key> <definition>\n    the bytes of a TCP connection follow
 *     =release <key>\n                    the service was removed: close its pooled connections
 *     =question\n                         a NetworkQuery and FIN follow, then the response
 *
 * Definitions, queries and responses are ASCII-only JSON. A definition may contain certificates, so
 * the node sends it only once per DEFINITION_RENEW_MS. The agent declines a stream with an unknown
 * key.
 */
export type NetworkHeader =
  | ({ readonly kind: 'target' } & TargetHeader)
  | {
      readonly kind: 'request' | 'connection' | 'release'
      readonly key: string
      readonly definition?: ServiceDefinition | undefined
    }
  | { readonly kind: 'question' }

export const DEFINITION_RENEW_MS = 60_000
/** How long the agent caches an unused service definition. */
export const DEFINITION_TTL_MS = 10 * DEFINITION_RENEW_MS

export const ROOT_CAS_CHARACTERS_MAX = 16_384
/** Maximum length of a header line: twice the root CA limit, to leave room for JSON escapes. */
const LINE_BYTES_MAX = 2 * ROOT_CAS_CHARACTERS_MAX
export const QUERY_SERVICES_MAX = 50
export const QUERY_BYTES_MAX = (QUERY_SERVICES_MAX + 1) * LINE_BYTES_MAX
export const QUERY_RESPONSE_BYTES_MAX = 128 * 1024
/** The agent answers a query within this time, even if a target has not responded yet. */
export const QUERY_RESPONSE_TIMEOUT_MS = 700

const EQUALS_SIGN = 0x3d
const LINE_FEED = 10
const LINE_PATTERN = /^=(request|connection|release) ([\w-]{1,64})(?: (.+))?$/

export function toAsciiJson(value: object): string {
  return escapeUnicode(JSON.stringify(value), /[^ -~]/g)
}

export function encodeNetworkHeader(
  header: Exclude<NetworkHeader, { readonly kind: 'target' }>,
): Uint8Array {
  const words: string[] = [header.kind]
  if (header.kind !== 'question') {
    words.push(header.key)
    if (header.definition !== undefined) words.push(toAsciiJson(header.definition))
  }
  return Uint8Array.from(`=${words.join(' ')}\n`, (character) => character.charCodeAt(0))
}

export type NetworkHeaderResult =
  | { readonly kind: 'more' }
  | { readonly kind: 'header'; readonly header: NetworkHeader; readonly byteLength: number }
  | { readonly kind: 'violation' }

/** Decodes the header at the start of `bytes`. */
export function decodeNetworkHeader(
  bytes: Uint8Array,
  decodeLatin1: (bytes: Uint8Array, start: number, end: number) => string,
): NetworkHeaderResult {
  if (bytes[0] !== EQUALS_SIGN) {
    const result = decodeTargetHeader(bytes)
    return result.kind === 'header'
      ? { ...result, header: { kind: 'target', ...result.header } }
      : result
  }
  const end = bytes.indexOf(LINE_FEED)
  if ((end < 0 ? bytes.length : end) >= LINE_BYTES_MAX) return { kind: 'violation' }
  if (end < 0) return { kind: 'more' }
  const header = parseLine(decodeLatin1(bytes, 0, end))
  if (header === undefined) return { kind: 'violation' }
  return { kind: 'header', header, byteLength: end + 1 }
}

function parseLine(line: string): NetworkHeader | undefined {
  if (line === '=question') return { kind: 'question' }
  const [, kindText, key, json] = LINE_PATTERN.exec(line) ?? []
  if (key === undefined) return undefined
  const kind = kindText as 'request' | 'connection' | 'release'
  if (json === undefined) return { kind, key }
  const definition = parseDefinition(tryParseJson(json))
  return definition?.key === key ? { kind, key, definition } : undefined
}

const parseDefinitionShape = shapeValidator({
  key: 'text',
  id: 'text',
  target: 'text',
  protocol: 'text',
  host: 'text',
  serverName: 'text?',
  rootCas: 'text?',
  insecureSkipVerify: 'boolean?',
})

/** Restricted to visible ASCII, because the host is written into request headers. */
const HOST = /^[!-~]{1,300}$/

function parseDefinition(value: unknown): ServiceDefinition | undefined {
  const definition = parseDefinitionShape(value)
  if (definition === undefined || parseTarget(definition.target) === undefined) return undefined
  const { host, serverName = host } = definition
  return HOST.test(host) && HOST.test(serverName) ? definition : undefined
}

const parseQueryShape = shapeValidator({ wantsList: 'boolean', services: 'list' })

/** Returns undefined if the query is malformed. */
export function parseNetworkQuery(text: string): NetworkQuery | undefined {
  const query = parseQueryShape(tryParseJson(text))
  if (query === undefined || query.services.length > QUERY_SERVICES_MAX) return undefined
  const services = query.services.map(parseDefinition)
  return services.every((item) => item !== undefined) ? { ...query, services } : undefined
}

/** Returns undefined if the response is malformed. */
export function parseNetworkQueryResponse(text: string): NetworkQueryResponse | undefined {
  const responseJson = tryParseJson(text)
  if (!isObject(responseJson)) return undefined
  const { allow, causes } = responseJson
  return isStringArray(causes) && (allow === undefined || isStringArray(allow))
    ? { allow, causes }
    : undefined
}

function isStringArray(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string')
}

import { statSync } from 'node:fs'
import { readText } from '../../config/schema/read-text.ts'
import { FAILURE_HEADER } from '#core/protocol/piko-headers.ts'
import { isToken } from '#core/http/characters.ts'
import type { RawHeaders } from '#core/http/headers.ts'
import { HOP_BY_HOP_HEADERS } from '#core/http/hop-by-hop.ts'
import { describeError } from '#std/errors.ts'

/** Header modifications to apply to a request or response. */
export interface HeaderChanges {
  /** Headers to set, replacing any existing ones with the same name. */
  readonly set: readonly (readonly [name: string, value: string])[]
  /** Headers to set, with each value read from a file. */
  readonly setFromFile: readonly (readonly [name: string, path: string])[]
  readonly remove: readonly string[]
}

/** Headers that rules cannot change: framing, hop-by-hop (RFC 9110 §7.6.1) and loop detection. */
const RESERVED_HEADERS: ReadonlySet<string> = new Set([
  ...HOP_BY_HOP_HEADERS,
  'cdn-loop',
  'content-length',
  'expect',
  'te',
  'trailer',
  FAILURE_HEADER,
])

const VALUE_BYTES_MAX = 16 * 1024
/** How long a value from a file is cached before the file is read again. */
const FILE_CACHE_TTL_MS = 1_000

/** Validates a rule's header name. An invalid name is not echoed, since it could be a secret. */
export function getHeaderNameError(name: string): string | undefined {
  if (!isToken(name)) return 'invalid header name'
  if (normalizeName(name) === 'host')
    return 'the Host header cannot be changed by a header rule: use the host header setting'
  return RESERVED_HEADERS.has(normalizeName(name))
    ? `the ${name} header cannot be changed: it is managed by Piko`
    : undefined
}

/** Validates a header value. The error message never includes the value. */
export function getHeaderValueError(value: string): string | undefined {
  if (value.length > VALUE_BYTES_MAX) return 'is longer than 16 KiB'
  return /^[\t -~]*$/.test(value) ? undefined : 'must be a single line of printable ASCII'
}

/** Reads a header value from a file, trimming surrounding whitespace. */
export function readHeaderFile(path: string): { value: string } | { error: string } {
  try {
    const stats = statSync(path)
    if (!stats.isFile()) return { error: `${path} is not a file` }
    if (stats.size > VALUE_BYTES_MAX) return { error: `${path} is longer than 16 KiB` }
    const content = readText(path)
    if ('refused' in content) return { error: `${path} ${content.refused}` }
    const value = content.text.trim()
    const error = value === '' ? 'is empty' : getHeaderValueError(value)
    return error === undefined ? { value } : { error: `${path} ${error}` }
  } catch (error) {
    return { error: `${path} cannot be read: ${describeError(error)}` }
  }
}

/** Applies validated HeaderChanges to headers. */
export class HeaderRules {
  private readonly strippedNames: ReadonlySet<string>
  private readonly changes: HeaderChanges
  private readonly onFileError: (error: string) => void
  /** The last valid value read from each file, by path. */
  private readonly fileValues = new Map<string, string>()
  private lastErrors = ''
  private lastReadAtMs = 0

  /** `onFileError` is called when files become invalid. Their last valid values stay in use. */
  constructor(changes: HeaderChanges, onFileError: (error: string) => void) {
    const { set, setFromFile, remove } = changes
    this.strippedNames = new Set(
      [...[...set, ...setFromFile].map(([name]) => name), ...remove].map(normalizeName),
    )
    this.changes = changes
    this.onFileError = onFileError
    this.readFiles()
  }

  /** Removes all headers that any rule sets or removes. */
  strip(headers: Readonly<RawHeaders>): RawHeaders {
    const remainingHeaders: RawHeaders = []
    for (let i = 0; i < headers.length; i += 2) {
      const name = headers[i] as string
      if (!this.strippedNames.has(normalizeName(name)))
        remainingHeaders.push(name, headers[i + 1] as string)
    }
    return remainingHeaders
  }

  apply(headers: Readonly<RawHeaders>): RawHeaders {
    const { set, setFromFile } = this.changes
    const updatedHeaders = this.strip(headers)
    // Surrounding whitespace is not part of a value, and would make an HTTP/2 message malformed.
    for (const [name, value] of set) updatedHeaders.push(name, value.trim())
    if (performance.now() - this.lastReadAtMs >= FILE_CACHE_TTL_MS) this.readFiles()
    for (const [name, path] of setFromFile) {
      const value = this.fileValues.get(path)
      if (value !== undefined) updatedHeaders.push(name, value)
    }
    return updatedHeaders
  }

  private readFiles(): void {
    this.lastReadAtMs = performance.now()
    const errors: string[] = []
    for (const [, path] of this.changes.setFromFile) {
      const result = readHeaderFile(path)
      if ('value' in result) this.fileValues.set(path, result.value)
      else errors.push(result.error)
    }
    const text = errors.join('; ')
    if (text !== '' && text !== this.lastErrors) this.onFileError(text)
    this.lastErrors = text
  }
}

/**
 * Normalizes a header name for comparison. CGI-style servers treat `X_User` like `X-User` (RFC 3875
 * §4.1.18), so a rule must match both spellings or a client could bypass it.
 */
function normalizeName(name: string): string {
  return name.toLowerCase().replaceAll(/[^a-z0-9]/g, '-')
}

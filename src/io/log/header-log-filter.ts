import type { RawHeaders } from '#core/http/headers.ts'
import { copyString } from './copy-string.ts'
import { JsonByteWriter, JsonFragment } from './json-bytes.ts'
import { classifyHeader, type HeaderKind, redactHeaderValue } from './redaction.ts'

/**
 * Selects the headers to log: those in the allow list (`*` for all), or all except those in the
 * block list. If both are empty, none are logged.
 */
export interface HeaderFilter {
  readonly allowList: readonly string[]
  readonly blockList: readonly string[]
}

/** How a header is logged. */
interface HeaderFormat {
  /** The pre-encoded JSON before the values, e.g. `"Content-Type":[`. */
  readonly keyPrefix: JsonFragment
  readonly kind: HeaderKind
}

/** The cached logging decision for one header name. */
interface HeaderDecision {
  /** The name as spelled in the request. */
  readonly name: string
  /** How to log the header, or undefined if it is not logged. */
  readonly format: HeaderFormat | undefined
}

const BRACE_OPEN = new JsonFragment('{')
const BRACE_CLOSE = new JsonFragment('}')
const BRACKET_CLOSE = new JsonFragment(']')
const COMMA = new JsonFragment(',')

/** Maximum number of cached header names. Real traffic has far fewer. */
const NAMES_MAX = 1_000

/** Decides whether and how each header is logged, caching the decision by name. */
export class HeaderLogFilter {
  private readonly allowedNames: ReadonlySet<string>
  private readonly blockedNames: ReadonlySet<string>
  private readonly byName = new Map<string, HeaderDecision>()
  private readonly byLowerName = new Map<string, HeaderFormat>()
  /**
   * The logging decisions for the previous request's headers, by position. Consecutive requests
   * often have the same headers, so this saves a map lookup.
   */
  private readonly decisions: HeaderDecision[] = []
  /** Scratch buffer for `read`. */
  private json: JsonByteWriter | undefined

  /** Whether any header can be logged. */
  readonly isEnabled: boolean

  constructor({ allowList, blockList }: HeaderFilter) {
    this.isEnabled = allowList.length + blockList.length > 0
    this.allowedNames = new Set(allowList.map((name) => name.toLowerCase()))
    this.blockedNames = new Set(blockList.map((name) => name.toLowerCase()))
  }

  /**
   * Writes the selected headers as JSON, e.g. `{"Content-Type":["text/plain"]}`. Values are grouped
   * by case-insensitive name.
   */
  write(headers: Readonly<RawHeaders>, json: JsonByteWriter): void {
    this.classifyAllHeaders(headers)
    json.appendFragment(BRACE_OPEN)
    let isFirst = true
    for (let index = 0; index < this.decisions.length; index += 1) {
      const format = this.decisions[index]?.format
      if (format === undefined || this.hasEarlierOccurrence(index, format)) continue
      if (!isFirst) json.appendFragment(COMMA)
      isFirst = false
      json.appendFragment(format.keyPrefix)
      this.writeValues(headers, index, format, json)
      json.appendFragment(BRACKET_CLOSE)
    }
    json.appendFragment(BRACE_CLOSE)
  }

  /** Returns the selected headers as an object, grouped by case-insensitive name. */
  read(headers: Readonly<RawHeaders>): Readonly<Record<string, readonly string[]>> {
    this.json ??= new JsonByteWriter()
    this.json.clear()
    this.write(headers, this.json)
    return JSON.parse(Buffer.from(this.json.bytes).toString()) as Record<string, string[]>
  }

  private classifyAllHeaders(headers: Readonly<RawHeaders>): void {
    const { decisions } = this
    const count = headers.length / 2
    if (decisions.length > count) decisions.length = count
    for (let index = 0; index < count; index += 1) {
      const name = headers[2 * index] as string
      if (decisions[index]?.name !== name)
        decisions[index] = this.byName.get(name) ?? this.decide(name)
    }
  }

  private hasEarlierOccurrence(end: number, format: HeaderFormat): boolean {
    for (let index = 0; index < end; index += 1)
      if (this.decisions[index]?.format === format) return true
    return false
  }

  /**
   * Writes, in order, the values of all headers with the same name as the one at index
   * `firstIndex`.
   */
  private writeValues(
    headers: Readonly<RawHeaders>,
    firstIndex: number,
    format: HeaderFormat,
    json: JsonByteWriter,
  ): void {
    for (let index = firstIndex; index < this.decisions.length; index += 1) {
      if (this.decisions[index]?.format !== format) continue
      if (index > firstIndex) json.appendFragment(COMMA)
      json.appendString(redactHeaderValue(format.kind, headers[2 * index + 1] as string))
    }
  }

  private decide(rawName: string): HeaderDecision {
    const name = copyString(rawName)
    const lowerName = name.toLowerCase()
    const isAllowed = this.allowedNames.has(lowerName) || this.allowedNames.has('*')
    const isLogged = this.allowedNames.size > 0 ? isAllowed : !this.blockedNames.has(lowerName)
    const decision = { name, format: isLogged ? this.getFormat(lowerName) : undefined }
    if (this.byName.size < NAMES_MAX) this.byName.set(name, decision)
    return decision
  }

  /**
   * Returns the same object for every casing of a name, so that names can be compared by identity.
   */
  private getFormat(lowerName: string): HeaderFormat {
    let format = this.byLowerName.get(lowerName)
    if (format === undefined) {
      const keyPrefix = new JsonFragment(`${JSON.stringify(canonicalName(lowerName))}:[`)
      format = { keyPrefix, kind: classifyHeader(lowerName) }
      if (this.byLowerName.size < NAMES_MAX) this.byLowerName.set(lowerName, format)
    }
    return format
  }
}

/**
 * Canonicalizes a header name (`content-type` → `Content-Type`), as log queries written for the Go
 * Piko expect.
 */
function canonicalName(lowerName: string): string {
  return lowerName.replace(/(^|-)[a-z]/g, (wordStart) => wordStart.toUpperCase())
}

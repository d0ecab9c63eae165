/**
 * The subset of Structured Field Dictionaries (RFC 9651 §3.2) that the tunnel handshake needs:
 * strings, display strings, tokens, integers, booleans, inner lists of those, and parameters.
 * Parsing is strict: any syntax error rejects the whole input.
 *
 *     id="4f…", features=(moves-first other), labels;region="eu"
 *     ─┬─────   ─┬───────────────────────      ─┬─────────────
 *      string    inner list of tokens            true, with a parameter
 */
export type Dictionary = ReadonlyMap<string, DictionaryMember>

/** A dictionary member's value and parameters. Parameters on inner list items are dropped. */
export interface DictionaryMember {
  readonly value: BareItem | readonly BareItem[]
  readonly parameters: ReadonlyMap<string, BareItem>
}

export type BareItem = string | Token | number | boolean

/** A Structured Field token: an unquoted word, distinct from a string with the same characters. */
export class Token {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

const KEY_PATTERN = /[a-z*][a-z0-9_.*-]*/y
const INTEGER = /-?\d{1,15}(?![\d.])/y
const TOKEN_PATTERN = /[A-Za-z*][\w!#$%&'*+.^`|~:/-]*/y
const STRING = /"((?:[ !#-[\]-~]|\\["\\])*)"/y
const DISPLAY_STRING = /%"((?:[ !#$&-~]|%[0-9a-f]{2})*)"/y
const BOOLEAN = /\?[01]/y

const NO_PARAMETERS: ReadonlyMap<string, BareItem> = new Map()

/** Parses a dictionary. Returns undefined if `text` is malformed. */
export function parseDictionary(text: string): Dictionary | undefined {
  return new DictionaryParser(text).parse()
}

/** Thrown to unwind the recursive parser on a syntax error. Always caught within this file. */
class MalformedError extends Error {}

class DictionaryParser {
  private readonly text: string
  private position = 0

  constructor(text: string) {
    this.text = text
  }

  parse(): Dictionary | undefined {
    try {
      return this.parseDictionary()
    } catch (error) {
      if (error instanceof MalformedError) return undefined
      throw error
    }
  }

  private parseDictionary(): Dictionary {
    const members = new Map<string, DictionaryMember>()
    this.skip(' ')
    while (this.position < this.text.length) {
      // A repeated key replaces the earlier member and its position (RFC 9651 §4.2.2).
      const key = this.key()
      members.delete(key)
      members.set(key, this.parseMember())
      this.skip(' \t')
      if (this.position === this.text.length) break
      this.expect(',')
      this.skip(' \t')
      if (this.position === this.text.length) throw new MalformedError()
    }
    return members
  }

  private parseMember(): DictionaryMember {
    const value = this.consume('=') ? this.parseListOrItem() : true
    return { value, parameters: this.parseParameters() }
  }

  private parseListOrItem(): DictionaryMember['value'] {
    return this.consume('(') ? this.parseInnerList() : this.parseBareItem()
  }

  private parseInnerList(): readonly BareItem[] {
    const items: BareItem[] = []
    for (;;) {
      this.skip(' ')
      if (this.consume(')')) return items
      items.push(this.parseBareItem())
      this.parseParameters()
      const nextChar = this.text[this.position]
      if (nextChar !== ' ' && nextChar !== ')') throw new MalformedError()
    }
  }

  private parseParameters(): ReadonlyMap<string, BareItem> {
    if (this.text[this.position] !== ';') return NO_PARAMETERS
    const parameters = new Map<string, BareItem>()
    while (this.consume(';')) {
      this.skip(' ')
      const key = this.key()
      parameters.delete(key)
      parameters.set(key, this.consume('=') ? this.parseBareItem() : true)
    }
    return parameters
  }

  private parseBareItem(): BareItem {
    const firstChar = this.text[this.position] ?? ''
    if (firstChar === '"') return this.match(STRING).slice(1, -1).replaceAll(/\\(.)/g, '$1')
    if (firstChar === '%') return decodeDisplayString(this.match(DISPLAY_STRING).slice(2, -1))
    if (firstChar === '?') return this.match(BOOLEAN) === '?1'
    if (/[-\d]/.test(firstChar)) return Number(this.match(INTEGER)) || 0
    return new Token(this.match(TOKEN_PATTERN))
  }

  private key(): string {
    return this.match(KEY_PATTERN)
  }

  private match(pattern: RegExp): string {
    pattern.lastIndex = this.position
    const matchedText = pattern.exec(this.text)?.[0]
    if (matchedText === undefined) throw new MalformedError()
    this.position += matchedText.length
    return matchedText
  }

  private consume(character: string): boolean {
    if (this.text[this.position] !== character) return false
    this.position += 1
    return true
  }

  private expect(character: string): void {
    if (!this.consume(character)) throw new MalformedError()
  }

  private skip(characters: string): void {
    while (
      this.position < this.text.length &&
      characters.includes(this.text[this.position] as string)
    ) {
      this.position += 1
    }
  }
}

function decodeDisplayString(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new MalformedError()
  }
}

/**
 * Serializes a dictionary as a header value that parseDictionary accepts. Keys, tokens and integers
 * must match the grammar. Non-ASCII strings become display strings.
 */
export function serializeDictionary(
  members: Iterable<readonly [string, DictionaryMember]>,
): string {
  return Array.from(members, ([key, { value, parameters }]) => {
    return key + formatValueSuffix(value) + formatParameters(parameters)
  }).join(', ')
}

function formatParameters(parameters: ReadonlyMap<string, BareItem>): string {
  return Array.from(parameters, ([key, value]) => `;${key}${formatValueSuffix(value)}`).join('')
}

/** Formats `=value`, which is omitted for `true` (RFC 9651 §4.1.2). */
function formatValueSuffix(value: DictionaryMember['value']): string {
  if (value === true) return ''
  return `=${isList(value) ? `(${value.map(formatItem).join(' ')})` : formatItem(value)}`
}

function isList(value: DictionaryMember['value']): value is readonly BareItem[] {
  return Array.isArray(value)
}

function formatItem(item: BareItem): string {
  if (item instanceof Token) return item.text
  if (typeof item === 'boolean') return item ? '?1' : '?0'
  if (typeof item === 'number') return String(item)
  if (/^[ -~]*$/.test(item)) return `"${item.replaceAll(/["\\]/g, String.raw`\$&`)}"`
  return `%"${encodeDisplayString(item)}"`
}

function encodeDisplayString(item: string): string {
  const escapedText = encodeURIComponent(item.replaceAll(/\p{Surrogate}/gu, '\u{FFFD}'))
  return escapedText.replaceAll(/%[0-9A-F]{2}/g, (octet) => octet.toLowerCase())
}

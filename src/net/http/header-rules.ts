import { readFileSync, statSync } from 'node:fs'
import { FAILURE_FIELD } from '../../protocol/header-fields.ts'
import { isToken } from '../../http/characters.ts'
import type { Fields } from '../../http/fields.ts'
import { HOP_BY_HOP_FIELDS } from '../../http/hop-by-hop.ts'
import { describeError } from '../../std/errors.ts'

/** Changes to the fields of a head. */
export interface HeaderChanges {
  /** Names and values; they replace the fields of those names. */
  readonly set: readonly (readonly [name: string, value: string])[]
  /** Names, and the paths of files that hold the values. */
  readonly setFromFile: readonly (readonly [name: string, path: string])[]
  readonly remove: readonly string[]
}

/** Fields that frame a message, concern one connection (RFC 9110 §7.6.1), or end loops. */
const FIXED: ReadonlySet<string> = new Set([
  ...HOP_BY_HOP_FIELDS,
  'cdn-loop',
  'content-length',
  'expect',
  'te',
  'trailer',
  FAILURE_FIELD,
])

const VALUE_BYTES_MAX = 16 * 1024
/** How long a value is used before its file is read again. */
const FILE_AGE_MS = 1_000

/** Why no rule may have this name. What is no name may be a secret, and is not repeated. */
export function headerNameError(name: string): string | undefined {
  if (!isToken(name)) return 'a header name is invalid'
  if (keyOf(name) === 'host') return 'Host has a setting of its own, the host header'
  return FIXED.has(keyOf(name)) ? `${name} cannot be changed: Piko manages it` : undefined
}

/** Why a field cannot have this value, without repeating it. */
export function headerValueError(value: string): string | undefined {
  if (value.length > VALUE_BYTES_MAX) return 'is longer than 16 KiB'
  return /^[\t -~]*$/.test(value) ? undefined : 'is not one line of printable ASCII'
}

/** The value in a file, without blanks and line breaks around it. */
export function readHeaderFile(path: string): { value: string } | { error: string } {
  try {
    const stats = statSync(path)
    if (!stats.isFile()) return { error: `${path} is not a file` }
    if (stats.size > VALUE_BYTES_MAX) return { error: `${path} is longer than 16 KiB` }
    const value = readFileSync(path, 'utf8').trim()
    const error = value === '' ? 'is empty' : headerValueError(value)
    return error === undefined ? { value } : { error: `${path} ${error}` }
  } catch (error) {
    return { error: `${path} cannot be read: ${describeError(error)}` }
  }
}

/** Applies valid HeaderChanges to heads. */
export class HeaderRules {
  private readonly dropped: ReadonlySet<string>
  private readonly changes: HeaderChanges
  private readonly unreadable: (error: string) => void
  /** By path: the last valid value. */
  private readonly fileValues = new Map<string, string>()
  private lastErrors = ''
  private readMs = 0

  /** `unreadable` hears of files that have become invalid. Their last values stay in use. */
  constructor(changes: HeaderChanges, unreadable: (error: string) => void) {
    const { set, setFromFile, remove } = changes
    this.dropped = new Set(
      [...[...set, ...setFromFile].map(([name]) => name), ...remove].map(keyOf),
    )
    this.changes = changes
    this.unreadable = unreadable
    this.readFiles()
  }

  /** The fields without those that a rule names. */
  without(fields: Readonly<Fields>): Fields {
    const kept: Fields = []
    for (let i = 0; i < fields.length; i += 2) {
      const name = fields[i] as string
      if (!this.dropped.has(keyOf(name))) kept.push(name, fields[i + 1] as string)
    }
    return kept
  }

  apply(fields: Readonly<Fields>): Fields {
    const { set, setFromFile } = this.changes
    const changed = this.without(fields)
    // Outer blanks are no part of a value, and make a message of HTTP/2 malformed.
    for (const [name, value] of set) changed.push(name, value.trim())
    if (performance.now() - this.readMs >= FILE_AGE_MS) this.readFiles()
    for (const [name, path] of setFromFile) {
      const value = this.fileValues.get(path)
      if (value !== undefined) changed.push(name, value)
    }
    return changed
  }

  private readFiles(): void {
    this.readMs = performance.now()
    const errors: string[] = []
    for (const [, path] of this.changes.setFromFile) {
      const read = readHeaderFile(path)
      if ('value' in read) this.fileValues.set(path, read.value)
      else errors.push(read.error)
    }
    const text = errors.join('; ')
    if (text !== '' && text !== this.lastErrors) this.unreadable(text)
    this.lastErrors = text
  }
}

/** Servers with CGI variables read `X_User` as `X-User` (RFC 3875 §4.1.18). */
function keyOf(name: string): string {
  return name.toLowerCase().replaceAll(/[^a-z0-9]/g, '-')
}

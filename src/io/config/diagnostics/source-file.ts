import type { SourceLocation } from './diagnostic.ts'
import { MASK, maskUrls } from '#std/mask-url.ts'

/** A range in a file's text, as start and end offsets. */
export interface Range {
  readonly start: number
  readonly end: number
}

/**
 * Which part of a source line to redact:
 *
 *     token: hunter2
 *     └ rest ┘            the range is a key; redact the rest of the line
 *            └ value ┘    the range is a secret value
 */
export type Redaction = 'nothing' | 'value' | 'rest'

const KEY_PATTERN = /^\s*(?:- )?["']?([\w.-]+)["']?\s*:(?:\s|$)/

/** The text of a configuration file. Maps ranges to source lines with secrets masked. */
export class SourceFile {
  readonly path: string
  readonly text: string
  private readonly lines: readonly string[]
  /** The start offset of each line. */
  private readonly lineStarts: number[] = []
  /** For each line, the index of the nearest line at or above it that has a key, or -1. */
  private readonly keyLines: number[] = []
  private readonly secretKeyPattern: RegExp

  /** `secretNames` are the keys whose values are masked in every displayed line. */
  constructor(path: string, text: string, secretNames: readonly string[] = []) {
    this.path = path
    this.text = text
    this.lines = text.split('\n')
    let start = 0
    for (const [index, line] of this.lines.entries()) {
      this.lineStarts.push(start)
      this.keyLines.push(KEY_PATTERN.test(line) ? index : (this.keyLines.at(-1) ?? -1))
      start += line.length + 1
    }
    const names = secretNames.map((name) => name.replaceAll(/\W/g, String.raw`\$&`)).join('|')
    this.secretKeyPattern = new RegExp(`(?:^|[^\\w])(?:${names === '' ? '(?!)' : names})["']?\\s*:`)
  }

  locate({ start, end }: Range, redaction: Redaction = 'nothing'): SourceLocation {
    const { index, offset } = this.position(start)
    const line = (this.lines[index] ?? '').replace(/\r$/, '')
    const width = Math.max(1, Math.min(end - start, line.length - offset))
    const sourceLine = this.redactLine(
      index,
      line,
      { start: offset, end: offset + width },
      redaction,
    )
    return { file: this.path, line: index + 1, column: offset + 1, width, sourceLine }
  }

  /** Whether the character at `start` may be part of a secret value. */
  isSecretAt(start: number): boolean {
    const { index, offset } = this.position(start)
    const line = this.lines[index] ?? ''
    return this.secretKeyPattern.test(
      KEY_PATTERN.test(line) ? line.slice(0, offset) : this.keyLine(index),
    )
  }

  /** Returns the last YAML key that precedes the offset `start`. */
  keyBefore(start: number): string | undefined {
    const { index, offset } = this.position(start)
    const precedingText = (this.lines[index] ?? '').slice(Math.max(0, offset - 200), offset)
    return (
      [...precedingText.matchAll(/([\w.-]+)["']?: /g)].at(-1)?.[1] ??
      KEY_PATTERN.exec(this.keyLine(index))?.[1]
    )
  }

  private position(start: number): { index: number; offset: number } {
    let [low, high] = [0, this.lineStarts.length - 1]
    while (low < high) {
      const middle = Math.ceil((low + high) / 2)
      if ((this.lineStarts[middle] as number) <= start) low = middle
      else high = middle - 1
    }
    return { index: low, offset: start - (this.lineStarts[low] as number) }
  }

  private redactLine(index: number, line: string, range: Range, redaction: Redaction): string {
    const key = this.secretKeyPattern.exec(line)
    const secretOffset = key === null ? Number.POSITIVE_INFINITY : key.index + key[0].length
    if (redaction === 'value' && range.start < secretOffset)
      return `${line.slice(0, range.start)}${MASK}`
    if (
      redaction === 'rest' &&
      range.end < secretOffset &&
      /^["']?\s*:?\s*\S/.test(line.slice(range.end))
    ) {
      return `${line.slice(0, range.end)}: …`
    }
    if (key !== null) return `${line.slice(0, secretOffset)} ${MASK}`
    return this.secretKeyPattern.test(this.keyLine(index)) ? MASK : maskUrls(line)
  }

  /** Returns the nearest line at or above line `index` that contains a YAML key. */
  private keyLine(index: number): string {
    return this.lines[this.keyLines[index] ?? -1] ?? ''
  }
}

import { escapeUnicode } from './unicode-escape.ts'

/** Control characters except tab and LF, Unicode line separators, and bidi overrides. */
const CONTROL_CHARACTERS = /[^\P{Cc}\t\n]|[\u2028-\u202e\u2066-\u2069]/gu

/**
 * Escapes control characters to prevent terminal injection. The escapes are valid in JSON and in
 * double-quoted YAML, so such documents keep their meaning.
 */
export function escapeControls(text: string): string {
  return escapeUnicode(text, CONTROL_CHARACTERS)
}

type Style = 'bold' | 'red' | 'green' | 'yellow' | 'cyan'

const ANSI_CODES: Readonly<Record<Style, readonly [on: number, off: number]>> = {
  bold: [1, 22],
  red: [31, 39],
  green: [32, 39],
  yellow: [33, 39],
  cyan: [36, 39],
}

export function colorize(style: Style, text: string): string {
  const [on, off] = ANSI_CODES[style]
  return `\u001b[${on}m${text}\u001b[${off}m`
}

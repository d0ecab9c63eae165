/**
 * Cleans up tokens, PEM and JSON that were pasted or saved by hand. Never use this for shared
 * secrets, where every byte is significant.
 */

const QUOTED_PATTERN = /^["'`“”„‘’](.*)["'`“”‘’]$/s

/** Whether a string is enclosed in straight or typographic quotes. */
export function isQuoted(text: string): boolean {
  return QUOTED_PATTERN.test(text)
}

/** Strips a byte order mark, whitespace and quotes from around a string. */
export function unquote(text: string): string {
  const trimmedText = text.trim()
  return (QUOTED_PATTERN.exec(trimmedText)?.[1] ?? trimmedText).trim()
}

/** Extracts a token, stripping any `Bearer` or `Authorization: Bearer` prefix copied with it. */
export function normalizeToken(text: string): string {
  return unquote(unquote(text).replace(/^(?:[\w-]*authorization:\s*)?bearer\s+/i, ''))
}

/** One PEM block (RFC 7468). */
export interface PemBlock {
  /** The PEM label, such as `CERTIFICATE` or `RSA PRIVATE KEY`. */
  readonly label: string
  /** The block in strict PEM format. Undefined if it is unterminated or not valid base64. */
  readonly pem: string | undefined
  readonly isEncrypted: boolean
}

/**
 * Parses all PEM blocks in a string. Tolerates surrounding text, comments, indentation, any line
 * ending, and newlines that an environment variable has turned into spaces or a literal `\n`.
 */
export function parsePemBlocks(text: string): PemBlock[] {
  const lines = text.replace(/^[ \t]*#.*$/gm, '').replace(/\\[rn]/g, '\n')
  const [, ...parts] = lines.split(/-----BEGIN\s/)
  return parts.map((part) => {
    const [head = '', body = '', end] = part.split('-----', 3)
    const label = head.replace(/\s/g, ' ')
    const base64 = body.replace(/\s/g, '')
    const hasMatchingEndLine =
      end?.replace(/\s/g, ' ') === `END ${label}` && /^[\w+/]+={0,2}$/.test(base64)
    const wrappedBase64 = base64.replace(/.{1,64}/g, '$&\n')
    return {
      label,
      pem: hasMatchingEndLine
        ? `-----BEGIN ${label}-----\n${wrappedBase64}-----END ${label}-----\n`
        : undefined,
      isEncrypted: label.startsWith('ENCRYPTED') || body.includes(',ENCRYPTED'),
    }
  })
}

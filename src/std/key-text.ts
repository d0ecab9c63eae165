/**
 * Tokens, PEM and JSON as people paste and save them. Shared secrets never pass through here: each
 * of their bytes counts.
 */

const QUOTED = /^["'`“”„‘’](.*)["'`“”‘’]$/s

/** Whether a text stands in straight or typographic quotes. */
export function isQuoted(text: string): boolean {
  return QUOTED.test(text)
}

/** A text without the byte order mark, blanks, blank lines and quotes around it. */
export function unwrapped(text: string): string {
  const trimmed = text.trim()
  return (QUOTED.exec(trimmed)?.[1] ?? trimmed).trim()
}

/** A token, also if it was copied with the name of its scheme or header. */
export function bareToken(text: string): string {
  return unwrapped(unwrapped(text).replace(/^(?:[\w-]*authorization:\s*)?bearer\s+/i, ''))
}

/** One block of a PEM text (RFC 7468). */
export interface PemBlock {
  /** `CERTIFICATE`, `RSA PRIVATE KEY`, … */
  readonly label: string
  /** The block in the strict form; undefined if it has no end, or is not base64. */
  readonly pem: string | undefined
  readonly isEncrypted: boolean
}

/**
 * All blocks of a text. Text around them, comments, indentation and the kind of line end do no
 * harm, nor do line ends that a variable has turned into blanks or `\n`.
 */
export function pemBlocks(text: string): PemBlock[] {
  const lines = text.replace(/^[ \t]*#.*$/gm, '').replace(/\\[rn]/g, '\n')
  const [, ...parts] = lines.split(/-----BEGIN\s/)
  return parts.map((part) => {
    const [head = '', body = '', end] = part.split('-----', 3)
    const label = head.replace(/\s/g, ' ')
    const base64 = body.replace(/\s/g, '')
    const isWhole = end?.replace(/\s/g, ' ') === `END ${label}` && /^[\w+/]+={0,2}$/.test(base64)
    const rows = base64.replace(/.{1,64}/g, '$&\n')
    return {
      label,
      pem: isWhole ? `-----BEGIN ${label}-----\n${rows}-----END ${label}-----\n` : undefined,
      isEncrypted: label.startsWith('ENCRYPTED') || body.includes(',ENCRYPTED'),
    }
  })
}

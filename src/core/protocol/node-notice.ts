/** Maximum length of an encoded notice. Longer headers are ignored. */
const HEADER_CHARACTERS_MAX = 1024

/** Control characters are stripped, because the notice is logged. */
const CONTROL_CHARACTERS = /\p{Cc}/gu
const LONE_SURROGATES = /\p{Cs}/gu
const NEEDS_ENCODING = /[^ -$&-~]/gu

/** Percent-encodes a notice as a header value, truncated to the length limit. */
export function serializeNotice(text: string): string {
  let header = ''
  for (const character of text.replaceAll(LONE_SURROGATES, '\ufffd')) {
    const encodedCharacter = character.replace(NEEDS_ENCODING, encodeURIComponent)
    if (header.length + encodedCharacter.length > HEADER_CHARACTERS_MAX) break
    header += encodedCharacter
  }
  return header
}

/** Decodes a notice header. Returns undefined if it is missing, malformed, empty or too long. */
export function parseNotice(header: unknown): string | undefined {
  if (typeof header !== 'string' || header.length > HEADER_CHARACTERS_MAX) return undefined
  try {
    const text = decodeURIComponent(header).replaceAll(CONTROL_CHARACTERS, '').trim()
    return text === '' ? undefined : text
  } catch {
    return undefined
  }
}

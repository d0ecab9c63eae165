/** Maximum length of an encoded notice. Longer headers are ignored. */
const FIELD_CHARACTERS_MAX = 1024

/** Control characters are stripped, because the notice is logged. */
const CONTROL_CHARACTERS = /\p{Cc}/gu
const LONE_SURROGATES = /\p{Cs}/gu
const NOT_PLAIN = /[^ -$&-~]/gu

/** Percent-encodes a notice as a header value, truncated to the length limit. */
export function serializeNotice(text: string): string {
  let field = ''
  for (const character of text.replaceAll(LONE_SURROGATES, '\ufffd')) {
    const encoded = character.replace(NOT_PLAIN, encodeURIComponent)
    if (field.length + encoded.length > FIELD_CHARACTERS_MAX) break
    field += encoded
  }
  return field
}

/** Decodes a notice header. Returns undefined if it is missing, malformed, empty or too long. */
export function parseNotice(field: unknown): string | undefined {
  if (typeof field !== 'string' || field.length > FIELD_CHARACTERS_MAX) return undefined
  try {
    const text = decodeURIComponent(field).replaceAll(CONTROL_CHARACTERS, '').trim()
    return text === '' ? undefined : text
  } catch {
    return undefined
  }
}

import { normalizeToken } from '#std/key-text.ts'
import { readText } from './read-text.ts'
import { SecretText } from './secret-text.ts'

/**
 * Reads a file containing a single value. On failure, returns an error phrase such as `is empty`.
 */
export function readValueFile(
  path: string,
): { readonly text: string } | { readonly refused: string } {
  const content = readText(path)
  if ('refused' in content) return content
  const text = content.text.replace(/[\r\n]+$/, '')
  return text.trim() === '' ? { refused: 'is empty' } : { text }
}

/** A secret backed by a file, which is re-read on every `reveal()`. */
export class SecretFile extends SecretText {
  readonly #path: string
  #last: string

  /** `text` is the file's content at the time the configuration was loaded. */
  constructor(path: string, text: string) {
    super(text)
    this.#path = path
    this.#last = text
  }

  get path(): string {
    return this.#path
  }

  /** Returns the file's current content, or the last good value if it is unreadable or empty. */
  override reveal(): string {
    const content = readValueFile(this.#path)
    if ('text' in content) this.#last = content.text
    return this.#last
  }
}

/**
 * A token backed by a file. Surrounding whitespace, quotes and any `Bearer` prefix are stripped.
 */
export class TokenFile extends SecretFile {
  override reveal(): string {
    return normalizeToken(super.reveal())
  }
}

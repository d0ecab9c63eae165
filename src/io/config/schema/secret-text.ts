import { MASK } from '#std/mask-url.ts'

/**
 * A string that cannot be printed by accident: string conversion, JSON, logs and `console.log` all
 * show a mask. Only `reveal()` returns the value, so every use of a secret is easy to search for.
 */
export class SecretText {
  readonly #text: string

  constructor(text: string) {
    this.#text = text
  }

  get isSet(): boolean {
    return this.#text !== ''
  }

  /** The length in UTF-8 bytes. */
  get byteLength(): number {
    return Buffer.byteLength(this.reveal())
  }

  reveal(): string {
    return this.#text
  }

  toString(): string {
    return this.isSet ? MASK : ''
  }

  toJSON(): string {
    return this.toString()
  }

  [Symbol.for('nodejs.util.inspect.custom')](): string {
    return `SecretText(${this.toString()})`
  }
}

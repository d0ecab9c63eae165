import { MASK } from '../../std/mask-url.ts'

/**
 * A text that cannot be printed by accident: strings, JSON, logs and `console.log` show a mask.
 * Only `reveal()` returns it, so that every use of a secret can be found by that name.
 */
export class SecretText {
  readonly #text: string

  constructor(text: string) {
    this.#text = text
  }

  get isSet(): boolean {
    return this.#text !== ''
  }

  /** The length of its UTF-8 encoding. */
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

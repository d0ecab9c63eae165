import { randomFillSync } from 'node:crypto'
import { isField, withoutField, type Fields } from '../../http/fields.ts'

const FIELD = 'x-request-id'

/** An id of a client is at most this long, and has no blanks. */
const WELL_FORMED = /^[!-~]{1,128}$/

const ID_BYTES = 8

/** The id that names a request in the logs of all programs that handle it. */
export interface RequestId {
  readonly id: string
  /** The client, or a proxy in front, sent it. */
  readonly isClients: boolean
}

/** Makes the ids of requests that have none: 64 random bits each, so that none can be guessed. */
export class RequestIds {
  /** Random bytes for the next ids: to ask the system for each id would cost more than the rest. */
  private readonly random = Buffer.alloc(512 * ID_BYTES)
  private used = this.random.length

  /** `sent` is the client's id, if it sent a well-formed one. */
  of(sent: string | undefined): RequestId {
    return sent === undefined
      ? { id: this.next(), isClients: false }
      : { id: sent, isClients: true }
  }

  private next(): string {
    if (this.used === this.random.length) {
      randomFillSync(this.random)
      this.used = 0
    }
    this.used += ID_BYTES
    return this.random.toString('hex', this.used - ID_BYTES, this.used)
  }
}

export function isRequestIdField(name: string): boolean {
  return name.length === FIELD.length && isField(name, FIELD)
}

export function isRequestId(value: string): boolean {
  return WELL_FORMED.test(value)
}

/** Services get one id: that of the log. */
export function withoutRequestId(fields: Readonly<Fields>): Fields {
  return withoutField(fields, FIELD)
}

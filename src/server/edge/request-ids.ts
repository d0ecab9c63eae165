import { randomFillSync } from 'node:crypto'
import { isHeader, withoutHeader, type RawHeaders } from '../../http/headers.ts'

const REQUEST_ID_HEADER = 'x-request-id'

/** A valid client-supplied id: up to 128 printable ASCII characters, without spaces. */
const WELL_FORMED = /^[!-~]{1,128}$/

const ID_BYTES = 8

/** The id that correlates a request across the logs of every program that handles it. */
export interface RequestId {
  readonly id: string
  /** True if the client, or a proxy in front of Piko, supplied the id. */
  readonly isClients: boolean
}

/** Generates ids for requests that lack one. Each has 64 random bits, so it cannot be guessed. */
export class RequestIds {
  /** A pool of random bytes. Fetching them separately for each id would dominate the cost. */
  private readonly random = Buffer.alloc(512 * ID_BYTES)
  private used = this.random.length

  /** Returns the client's id if it sent a well-formed one (`clientId`), and a new id otherwise. */
  getOrCreate(clientId: string | undefined): RequestId {
    return clientId === undefined
      ? { id: this.next(), isClients: false }
      : { id: clientId, isClients: true }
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

export function isRequestIdHeader(name: string): boolean {
  return name.length === REQUEST_ID_HEADER.length && isHeader(name, REQUEST_ID_HEADER)
}

export function isRequestId(value: string): boolean {
  return WELL_FORMED.test(value)
}

/** Removes all request id headers, so that the service gets only the id that is logged. */
export function withoutRequestId(headers: Readonly<RawHeaders>): RawHeaders {
  return withoutHeader(headers, REQUEST_ID_HEADER)
}

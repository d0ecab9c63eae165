import { randomFillSync } from 'node:crypto'
import { isHeader, withoutHeader, type RawHeaders } from '#core/http/headers.ts'

const REQUEST_ID_HEADER = 'x-request-id'

/** A valid client-supplied id: up to 128 printable ASCII characters, without spaces. */
const REQUEST_ID_PATTERN = /^[!-~]{1,128}$/

const ID_BYTES = 8
/** How many ids are hex-encoded at once. An id keeps the text of its batch in memory. */
const IDS_PER_BATCH = 16

/** The id that correlates a request across the logs of every program that handles it. */
export interface RequestId {
  readonly id: string
  /** True if the client, or a proxy in front of Piko, supplied the id. */
  readonly isFromClient: boolean
}

/** Generates ids for requests that lack one. Each has 64 random bits, so it cannot be guessed. */
export class RequestIdGenerator {
  /** A pool of random bytes. Fetching them separately for each id would dominate the cost. */
  private readonly randomPool = Buffer.alloc(512 * ID_BYTES)
  private usedBytes = this.randomPool.length
  private batchText = ''

  /** Returns the client's id if it sent a well-formed one (`clientId`), and a new id otherwise. */
  getOrCreate(clientId: string | undefined): RequestId {
    return clientId === undefined
      ? { id: this.next(), isFromClient: false }
      : { id: clientId, isFromClient: true }
  }

  private next(): string {
    if (this.usedBytes === this.randomPool.length) {
      randomFillSync(this.randomPool)
      this.usedBytes = 0
    }
    const { randomPool, usedBytes } = this
    const batchBytes = IDS_PER_BATCH * ID_BYTES
    const offset = usedBytes % batchBytes
    if (offset === 0) this.batchText = randomPool.toString('hex', usedBytes, usedBytes + batchBytes)
    this.usedBytes += ID_BYTES
    return this.batchText.slice(2 * offset, 2 * (offset + ID_BYTES))
  }
}

export function isRequestIdHeader(name: string): boolean {
  return name.length === REQUEST_ID_HEADER.length && isHeader(name, REQUEST_ID_HEADER)
}

export function isRequestId(value: string): boolean {
  return REQUEST_ID_PATTERN.test(value)
}

/** Removes all request id headers, so that the service gets only the id that is logged. */
export function withoutRequestId(headers: Readonly<RawHeaders>): RawHeaders {
  return withoutHeader(headers, REQUEST_ID_HEADER)
}

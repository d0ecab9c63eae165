import { randomUUID } from 'node:crypto'
import type { CapturedRequestDocument } from './capture-operations.ts'

/** The maximum number of requests and bytes that a process keeps per capture. */
export const REQUESTS_MAX = 5_000
const BYTES_MAX = 8 * 1024 * 1024
/** A request larger than this is stored without its headers and bodies. */
export const REQUEST_BYTES_MAX = 64 * 1024

/** The page size limits per process and per node. Both are far below the RPC size limit. */
const PAGE_BYTES = 128 * 1024
const NODE_PAGE_BYTES = 1024 * 1024

/** The length to which the path of an oversized request is truncated. */
const TRUNCATED_PATH_LENGTH_MAX = 1_000

/** One process's part of a page of captured requests. */
export interface CapturePage {
  /** The ID of the process's capture log. Changes when the process restarts. */
  readonly logId: string
  readonly requests: readonly CapturedRequestDocument[]
  readonly byteLength: number
  /** The page's range of sequence numbers: from `after` (exclusive) to `last` (inclusive). */
  readonly after: number
  readonly last: number
  readonly hasMore: boolean
  readonly total: number
  readonly dropped: number
  /** When the process started, as a Unix time. The previous release does not send it. */
  readonly startedMs?: number
}

/**
 * A bounded log of the most recent requests that this process has captured. Requests are numbered,
 * and stored as serialized JSON so that their memory use is known.
 */
export class CaptureLog {
  readonly id = randomUUID()
  private readonly requests = new Map<number, Buffer>()
  private byteLength = 0
  private lastSequenceNumber = 0

  add(request: CapturedRequestDocument): void {
    const json = encode(request)
    this.lastSequenceNumber += 1
    this.requests.set(this.lastSequenceNumber, json)
    this.byteLength += json.length
    for (const [sequenceNumber, { length }] of this.requests) {
      if (this.requests.size <= REQUESTS_MAX && this.byteLength <= BYTES_MAX) return
      this.requests.delete(sequenceNumber)
      this.byteLength -= length
    }
  }

  /** Returns a page of the requests after the given sequence number. */
  readPage(after: number): CapturePage {
    const { id: logId, requests, lastSequenceNumber: newestSequenceNumber } = this
    const pageRequests: CapturedRequestDocument[] = []
    let byteLength = 0
    let last = after
    for (
      let sequenceNumber = Math.max(after, newestSequenceNumber - requests.size) + 1;
      sequenceNumber <= newestSequenceNumber;
      sequenceNumber++
    ) {
      const json = requests.get(sequenceNumber) as Buffer
      byteLength += json.length
      if (byteLength > PAGE_BYTES) break
      pageRequests.push(JSON.parse(json.toString()) as CapturedRequestDocument)
      last = sequenceNumber
    }
    return {
      logId,
      requests: pageRequests,
      byteLength,
      after,
      last,
      hasMore: last < newestSequenceNumber,
      total: requests.size,
      dropped: newestSequenceNumber - requests.size,
    }
  }
}

/**
 * Merges the captured requests from all processes of a node into one page. Requests that do not fit
 * are deferred to the next page.
 */
export function mergePages(pages: readonly CapturePage[]): CapturePage[] {
  let byteLength = 0
  return pages.map((page) => {
    byteLength += page.byteLength
    if (byteLength <= NODE_PAGE_BYTES) return page
    return { ...page, requests: [], last: page.after, hasMore: true }
  })
}

function encode(request: CapturedRequestDocument): Buffer {
  const json = Buffer.from(JSON.stringify(request))
  if (json.length <= REQUEST_BYTES_MAX) return json
  const { request_body: _, response_body: __, ...rest } = request
  const path = request.path.slice(0, TRUNCATED_PATH_LENGTH_MAX)
  const truncatedRequest = { ...rest, path, request_headers: {}, response_headers: {} }
  return Buffer.from(JSON.stringify(truncatedRequest))
}

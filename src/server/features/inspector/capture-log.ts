import { randomUUID } from 'node:crypto'
import type { CapturedRequestDocument } from './capture-operations.ts'

/** Requests and bytes that a process keeps of a capture. */
export const REQUESTS_MAX = 5_000
const BYTES_MAX = 8 * 1024 * 1024
/** A longer request is kept without its header fields and bodies. */
export const REQUEST_BYTES_MAX = 64 * 1024

/** Requests of one page, of a process and of a node: far below the limit of a call. */
const PAGE_BYTES = 128 * 1024
const NODE_PAGE_BYTES = 1024 * 1024

/** Characters of a path that is too long to be kept. */
const PATH_SHOWN_MAX = 1_000

/** The requests of a page that one process has seen. */
export interface CapturePart {
  /** Names the log: a process that starts again has another one. */
  readonly logId: string
  readonly requests: readonly CapturedRequestDocument[]
  readonly byteLength: number
  /** The numbers of the request before this page, and of the last one in it. */
  readonly after: number
  readonly last: number
  readonly hasMore: boolean
  readonly total: number
  readonly dropped: number
}

/**
 * The latest requests of a capture that this process has seen, numbered, as JSON: so their size in
 * memory is known.
 */
export class CaptureLog {
  readonly id = randomUUID()
  private readonly requests = new Map<number, Buffer>()
  private byteLength = 0
  private last = 0

  add(request: CapturedRequestDocument): void {
    const json = encode(request)
    this.last += 1
    this.requests.set(this.last, json)
    this.byteLength += json.length
    for (const [number, { length }] of this.requests) {
      if (this.requests.size <= REQUESTS_MAX && this.byteLength <= BYTES_MAX) return
      this.requests.delete(number)
      this.byteLength -= length
    }
  }

  /** The requests after the one with this number. */
  page(after: number): CapturePart {
    const { id: logId, requests, last: newest } = this
    const found: CapturedRequestDocument[] = []
    let byteLength = 0
    let last = after
    for (let number = Math.max(after, newest - requests.size) + 1; number <= newest; number++) {
      const json = requests.get(number) as Buffer
      byteLength += json.length
      if (byteLength > PAGE_BYTES) break
      found.push(JSON.parse(json.toString()) as CapturedRequestDocument)
      last = number
    }
    return {
      logId,
      requests: found,
      byteLength,
      after,
      last,
      hasMore: last < newest,
      total: requests.size,
      dropped: newest - requests.size,
    }
  }
}

/** The parts of all processes of a node. What is too much for a call comes with the next page. */
export function joinParts(parts: readonly CapturePart[]): CapturePart[] {
  let byteLength = 0
  return parts.map((part) => {
    byteLength += part.byteLength
    if (byteLength <= NODE_PAGE_BYTES) return part
    return { ...part, requests: [], last: part.after, hasMore: true }
  })
}

function encode(request: CapturedRequestDocument): Buffer {
  const json = Buffer.from(JSON.stringify(request))
  if (json.length <= REQUEST_BYTES_MAX) return json
  const { request_body: _, response_body: __, ...others } = request
  const path = request.path.slice(0, PATH_SHOWN_MAX)
  const short = { ...others, path, request_headers: {}, response_headers: {} }
  return Buffer.from(JSON.stringify(short))
}

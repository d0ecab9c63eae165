import { createServer } from 'node:http'
import type { Server } from 'node:http'
import type { Writable } from 'node:stream'

const CHUNK = Buffer.alloc(65_536)

/** A Content-Length header so large that no trial finishes the body. */
export const ENDLESS_BODY_HEADERS = { 'content-length': 2 ** 40 }

/**
 * The HTTP service at the remote end of the link. `GET /100` returns 100 bytes. All other downloads
 * and uploads are endless.
 */
export class Service {
  uploadedBytes = 0
  downloadCount = 0
  smallRequestCount = 0
  /**
   * True if a transfer was aborted. The client may notice much later, after the bytes in flight
   * have arrived.
   */
  hasAbortedTransfer = false
  readonly server: Server = createServer({ requestTimeout: 0 }, (request, response) => {
    response.once('close', () => (this.hasAbortedTransfer ||= !response.writableEnded))
    if (request.method === 'POST') {
      request.on('data', ({ length }: Buffer) => (this.uploadedBytes += length))
    } else if (request.url === '/100') {
      this.smallRequestCount += 1
      response.end(CHUNK.subarray(0, 100))
    } else {
      this.downloadCount += 1
      writeEndlessly(response.writeHead(200, ENDLESS_BODY_HEADERS))
    }
  })
}

/** Writes to `target` endlessly, as fast as backpressure allows. */
export function writeEndlessly(target: Writable): void {
  target.on('drain', () => target.write(CHUNK)).write(CHUNK)
}

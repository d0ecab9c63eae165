import { createServer } from 'node:http'
import type { Server } from 'node:http'
import type { Writable } from 'node:stream'

const CHUNK = Buffer.alloc(65_536)

/** The length of a body that no trial reaches the end of. */
export const ENDLESS = { 'content-length': 2 ** 40 }

/** The service behind the link: `GET /100` is small, other bodies do not end. */
export class Service {
  uploadedBytes = 0
  downloadCount = 0
  smallCount = 0
  /** The client may learn of it much later, behind the bytes on the link. */
  hasCutTransfer = false
  readonly server: Server = createServer({ requestTimeout: 0 }, (request, response) => {
    response.once('close', () => (this.hasCutTransfer ||= !response.writableEnded))
    if (request.method === 'POST') {
      request.on('data', ({ length }: Buffer) => (this.uploadedBytes += length))
    } else if (request.url === '/100') {
      this.smallCount += 1
      response.end(CHUNK.subarray(0, 100))
    } else {
      this.downloadCount += 1
      pour(response.writeHead(200, ENDLESS))
    }
  })
}

/** Writes as fast as the reader reads. */
export function pour(target: Writable): void {
  target.on('drain', () => target.write(CHUNK)).write(CHUNK)
}

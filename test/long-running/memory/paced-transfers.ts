import { once } from 'node:events'
import { createServer } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import { createServer as createTcpServer } from 'node:net'
import { loadLibc } from '#io/memory/libc.ts'
import { Ticker } from '../ticker.ts'

const BYTES_PER_MS = 16
const PERIOD = 251
const CHUNK_BYTES = 64 * 1024
const PATTERN = Buffer.from(Array.from({ length: 1024 * 1024 }, (_, i) => i % PERIOD))

const getPattern = (offset, length) => PATTERN.subarray(offset % PERIOD, (offset % PERIOD) + length)

const libc = loadLibc()

/**
 * Sets TCP_NOTSENT_LOWAT and SO_RCVBUF for a client or service, which stands for another machine.
 * Their buffers would otherwise exhaust `tcp_mem`, and the kernel would then shrink Piko's too.
 */
export function boundPeerSocket({ _handle: { fd } }) {
  libc?.setSocketOption(fd, 6, 25, 64 * 1024)
  libc?.setSocketOption(fd, 1, 8, 128 * 1024)
}

/** Sends a known pattern at full speed, and reads and checks it at 16 KB/s. */
export class PacedTransfers {
  readonly ticker = new Ticker()
  byteCount = 0
  /** While this is a list, the HTTP service adds its responses to it instead of sending them. */
  heldResponses
  /** How much each reader takes at full speed first, which makes Linux grow the socket buffers. */
  fastBytes = 0
  /** Whether readers then stop altogether. */
  stalls = false
  /** Set to let the readers finish at full speed. */
  isHurried = false
  /** How many more readers may then finish. The others cancel, which saves gigabytes. */
  finisherCount = Infinity

  send(writable) {
    let offset = 0
    const fill = () => {
      while (offset < this.byteCount) {
        const chunk = getPattern(offset, Math.min(CHUNK_BYTES, this.byteCount - offset))
        offset += chunk.length
        if (!writable.write(chunk)) return
      }
      writable.end()
    }
    writable.on('error', () => {}).on('drain', fill)
    fill()
  }

  sendFile(response) {
    response.setHeader('Content-Length', this.byteCount)
    this.send(response)
  }

  /** Resolves with `intact`, `cancelled`, `refused` or `cut` for a visible abort, or `damaged`. */
  async receive(readable, cancel = () => readable.destroy()) {
    let offset = 0
    let mayFinish
    const resume = () =>
      this.stalls && !this.isHurried
        ? void this.ticker.after(1_000).then(resume)
        : readable.resume()
    return new Promise((resolve) => {
      readable.on('data', (chunk) => {
        if (!chunk.equals(getPattern(offset, chunk.length))) resolve('damaged')
        offset += chunk.length
        if (offset < this.fastBytes && !this.isHurried) return
        if (this.isHurried && (mayFinish ??= this.finisherCount-- > 0)) return
        readable.pause()
        if (this.isHurried) {
          resolve('cancelled')
          cancel()
        } else {
          void this.ticker.after(chunk.length / BYTES_PER_MS).then(resume)
        }
      })
      const onAborted = () => resolve(offset === 0 ? 'refused' : 'cut')
      readable.on('error', onAborted).on('close', onAborted)
      readable.on('end', () => {
        if (readable.rstCode) onAborted()
        else resolve(offset === this.byteCount ? 'intact' : 'damaged')
      })
    })
  }

  /** Starts the HTTP/1.1, HTTP/2 and TCP services behind the agent. */
  async startServices() {
    const onRequest = (request, response) => {
      if (request.url === '/') request.resume().on('end', () => response.end('ok'))
      else if (request.method === 'PUT')
        void this.receive(request, () => {}).then((outcome) => response.end(outcome))
      else if (request.url === '/chunked') this.send(response)
      else if (this.heldResponses !== undefined) this.heldResponses.push(response)
      else this.sendFile(response)
    }
    const http = createServer({ requestTimeout: 0 }, onRequest)
    const http2 = createHttp2Server({ maxSessionMemory: 1_000 }, onRequest)
    // Piko does not parse WebSocket frames, so the pattern needs none.
    http.on('upgrade', ({ url }, socket) => {
      socket.write('HTTP/1.1 101 Switching\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
      socket.on('error', () => {}).resume()
      if (url === '/quiet') socket.on('end', () => socket.destroy())
      else this.send(socket)
    })
    const tcp = createTcpServer((socket) => this.send(socket.resume()))
    for (const server of [http, http2, tcp])
      await once(
        server.on('connection', boundPeerSocket).listen(0, '127.0.0.1', 8_192),
        'listening',
      )
    return { http, http2, tcp }
  }
}

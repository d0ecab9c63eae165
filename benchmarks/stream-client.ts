import { connect } from 'node:net'
import { STREAM_BYTES } from './cells.ts'
import { CountedResponse, formatRequestHead } from './counted-response.ts'

/**
 * The load generator for the streaming workloads, run as a separate process.
 * `stream-client.ts <down|up> <port> [header]` transfers 1 GiB and prints the duration in
 * microseconds. It exits with code 1 if the transfer is incomplete. It uses a minimal HTTP client,
 * because node:http would be slower than the proxies being measured.
 */
async function transfer(direction: string, port: number, header?: string): Promise<number> {
  const startedMs = performance.now()
  const transferredBytes =
    direction === 'down' ? await download(port, header) : await upload(port, header)
  if (transferredBytes !== STREAM_BYTES)
    throw new Error(`${transferredBytes} bytes of ${STREAM_BYTES} came through`)
  return Math.round((performance.now() - startedMs) * 1_000)
}

/** Downloads the body and returns its length, or -1 if the length does not match Content-Length. */
async function download(port: number, header?: string): Promise<number> {
  const response = new CountedResponse()
  const head = formatRequestHead(`GET /${STREAM_BYTES}`, header, [])
  await exchange(port, response, (socket) => socket.write(head))
  return response.contentLength === response.bodyBytes ? response.bodyBytes : -1
}

/**
 * Uploads zeros as fast as possible. Returns the number of bytes that the sink reports having
 * received.
 */
async function upload(port: number, header?: string): Promise<number> {
  const response = new CountedResponse()
  const piece = Buffer.alloc(256 * 1024)
  await exchange(port, response, (socket) => {
    socket.write(formatRequestHead('POST /', header, [`Content-Length: ${STREAM_BYTES}`]))
    let remainingBytes = STREAM_BYTES
    const send = (): void => {
      let hasRoom = true
      while (hasRoom && remainingBytes > 0) {
        hasRoom = socket.write(piece)
        remainingBytes -= piece.length
      }
    }
    socket.on('drain', send)
    send()
  })
  return Number(response.text)
}

async function exchange(
  port: number,
  response: CountedResponse,
  sendRequest: (socket: ReturnType<typeof connect>) => void,
): Promise<void> {
  const buffer = Buffer.allocUnsafeSlow(512 * 1024)
  return new Promise((resolve, reject) => {
    // Reuse one buffer for all reads, because allocating a buffer would cost more than the read
    // itself.
    const onRead = (length: number): boolean => {
      response.push(buffer.subarray(0, length))
      if (response.isComplete) resolve()
      return true
    }
    const socket = connect({ host: '127.0.0.1', port, onread: { buffer, callback: onRead } })
    socket.on('error', reject)
    socket.on('close', () => reject(new Error(`cut off after ${response.bodyBytes} bytes`)))
    sendRequest(socket)
  })
}

const [direction = '', port = '', header] = process.argv.slice(2)
console.log(await transfer(direction, Number(port), header))
// Exit explicitly. The server keeps the connection open, which would keep this process alive.
process.exit()

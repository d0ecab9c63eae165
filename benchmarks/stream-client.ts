import { connect } from 'node:net'
import { STREAM_BYTES } from './cells.ts'
import { CountedResponse, requestHead } from './counted-response.ts'

/**
 * The load of the stream cells, as a separate program: `stream-client.ts <down|up> <port> [header]`
 * transfers one GiB and prints the duration in microseconds. It exits with 1 if a byte is missing.
 * It has its own minimal HTTP client, because node:http would be slower than the measured programs.
 */
async function transfer(direction: string, port: number, header?: string): Promise<number> {
  const startedMs = performance.now()
  const moved = direction === 'down' ? await download(port, header) : await upload(port, header)
  if (moved !== STREAM_BYTES) throw new Error(`${moved} bytes of ${STREAM_BYTES} came through`)
  return Math.round((performance.now() - startedMs) * 1_000)
}

/** Downloads a body. Returns its length, or -1 if Content-Length differs. */
async function download(port: number, header?: string): Promise<number> {
  const answer = new CountedResponse()
  const head = requestHead(`GET /${STREAM_BYTES}`, header, [])
  await exchange(port, answer, (socket) => socket.write(head))
  return answer.contentLength === answer.bodyBytes ? answer.bodyBytes : -1
}

/**
 * Uploads zeros as fast as possible. The response is the number of bytes that the sink received.
 */
async function upload(port: number, header?: string): Promise<number> {
  const answer = new CountedResponse()
  const piece = Buffer.alloc(256 * 1024)
  await exchange(port, answer, (socket) => {
    socket.write(requestHead('POST /', header, [`Content-Length: ${STREAM_BYTES}`]))
    let leftBytes = STREAM_BYTES
    const send = (): void => {
      let hasRoom = true
      while (hasRoom && leftBytes > 0) {
        hasRoom = socket.write(piece)
        leftBytes -= piece.length
      }
    }
    socket.on('drain', send)
    send()
  })
  return Number(answer.text)
}

async function exchange(
  port: number,
  answer: CountedResponse,
  begin: (socket: ReturnType<typeof connect>) => void,
): Promise<void> {
  const buffer = Buffer.allocUnsafeSlow(512 * 1024)
  return new Promise((resolve, reject) => {
    // One buffer for all reads, because an allocation for each would cost more than the read.
    const onRead = (length: number): boolean => {
      answer.push(buffer.subarray(0, length))
      if (answer.isComplete) resolve()
      return true
    }
    const socket = connect({ host: '127.0.0.1', port, onread: { buffer, callback: onRead } })
    socket.on('error', reject)
    socket.on('close', () => reject(new Error(`cut off after ${answer.bodyBytes} bytes`)))
    begin(socket)
  })
}

const [direction = '', port = '', header] = process.argv.slice(2)
console.log(await transfer(direction, Number(port), header))
// The other side keeps the connection open, which would keep this process running.
process.exit()

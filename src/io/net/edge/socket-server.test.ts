import { once } from 'node:events'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { createSocketServer } from './socket-server.ts'

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'

/**
 * Sends the chunks one by one. Returns the detected protocol and all bytes that its handler
 * received.
 */
async function reading(pieces: readonly string[]): Promise<[protocol: string, bytes: string]> {
  let decided: (read: [string, Socket]) => void = () => {}
  const read = new Promise<[string, Socket]>((resolve) => (decided = resolve))
  const server = createSocketServer({
    security: undefined,
    handshakeTimeoutMs: 0,
    acceptHttp1: (socket) => decided(['HTTP/1.1', socket]),
    acceptHttp2: (socket) => decided(['HTTP/2', socket]),
  })
  const accepted = once(server, 'connection') as Promise<[Socket]>
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1').resume()
  onTestFinished(() => {
    client.destroy()
    server.close()
  })
  const [socket] = await accepted
  let sentBytes = 0
  for (const piece of pieces) {
    client.write(piece)
    sentBytes += piece.length
    // oxlint-disable-next-line no-loop-func -- awaited before the next piece
    await expect.poll(() => socket.bytesRead, { interval: 1 }).toBe(sentBytes)
  }
  client.end()
  const [protocol, reader] = await read
  const bytes = (await reader.toArray()) as Buffer[]
  return [protocol, Buffer.concat(bytes).toString()]
}

test.each([
  ['in one piece', [`${PREFACE}frames`]],
  ['in two pieces', [PREFACE.slice(0, 9), `${PREFACE.slice(9)}frames`]],
  ['in pieces of one byte', `${PREFACE}frames`.split('')],
])('createSocketServer: an HTTP/2 connection preface %s selects HTTP/2', async (_name, pieces) => {
  expect(await reading(pieces)).toEqual(['HTTP/2', `${PREFACE}frames`])
})

test.each([
  ['a request', ['GET / HTTP/1.1\r\n']],
  ['a method that starts like the preface', ['P', 'ROPFIND / HTTP/1.1\r\n']],
  ['an incomplete preface', [PREFACE.slice(0, 9)]],
  ['a preface with a different ending', [PREFACE.slice(0, 9), 'HTTP/2.0\r\n\r\nSX\r\n\r\n']],
])('createSocketServer: %s is read as HTTP/1.1', async (_name, pieces) => {
  expect(await reading(pieces)).toEqual(['HTTP/1.1', pieces.join('')])
})

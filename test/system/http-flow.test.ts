import { createHash } from 'node:crypto'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { pipeline } from 'node:stream/promises'
import type { Writable } from 'node:stream'
import { expect, test } from 'vitest'
import { ENDPOINT, pikoWithHttpService } from '../support/piko.ts'
import type { Piko } from '../support/piko.ts'
import type { Wire } from '../support/wire.ts'

/** A slow reader holds back its own sender only. */

const TO = `Host: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const GET = `GET / HTTP/1.1\r\n${TO}\r\n`

/** Large enough that no kernel buffer on the way could hold it. */
const LARGE_BYTES = 64 * 1024 * 1024
const PIECE = Buffer.alloc(64 * 1024, 'piko')

/** What all windows and socket buffers between the two ends may hold together. */
const ON_THE_WAY_BYTES_MAX = 24 * 1024 * 1024

/** Writes the large body as fast as the sink takes it, and counts. */
class LargeSource {
  writtenBytes = 0
  readonly hash = createHash('sha256')

  async into(sink: Writable): Promise<void> {
    while (this.writtenBytes < LARGE_BYTES) {
      this.writtenBytes += PIECE.length
      this.hash.update(PIECE)
      if (sink.write(PIECE)) continue
      await new Promise((resolve) => {
        sink.once('drain', resolve)
      })
    }
  }

  /** Resolves when the sink has received nothing during many requests of another client. */
  async stuck(clock: Wire): Promise<void> {
    for (let before = -1; before !== this.writtenBytes;) {
      before = this.writtenBytes
      for (let i = 0; i < 50; i++) {
        clock.send(GET)
        const { body } = await clock.message()
        if (body.toString() !== 'small') throw new Error('others are not served')
      }
    }
  }
}

/** A connection that is not read until the test asks for its bytes. */
const unread = ({ port }: Piko['proxy']): Socket => connect({ host: '127.0.0.1', port })

/** Reads to the end and gives the hash of what lies behind the head. */
async function readBody(socket: Socket): Promise<string> {
  const hash = createHash('sha256')
  let head = ''
  await pipeline(socket, async function* (source: AsyncIterable<Buffer>) {
    for await (const chunk of source) {
      const text = chunk.toString('latin1')
      const end = head.endsWith('\r\n\r\n') ? 0 : text.indexOf('\r\n\r\n') + 4
      head += text.slice(0, end)
      hash.update(chunk.subarray(end))
    }
    yield ''
  })
  return hash.digest('hex')
}

test('a client that does not read stops only its service', async () => {
  const source = new LargeSource()
  const { piko } = await pikoWithHttpService(async (request, response) => {
    if (request.url === '/large') {
      response.writeHead(200, { 'content-length': LARGE_BYTES })
      await source.into(response)
    }
    response.end(request.url === '/large' ? undefined : 'small')
  })
  const socket = unread(piko.proxy)
  socket.write(`GET /large HTTP/1.1\r\n${TO}Connection: close\r\n\r\n`)
  await source.stuck(await piko.dial())
  expect(source.writtenBytes).toBeGreaterThan(0)
  expect(source.writtenBytes).toBeLessThan(ON_THE_WAY_BYTES_MAX)
  expect(await readBody(socket)).toBe(source.hash.digest('hex'))
  expect(source.writtenBytes).toBe(LARGE_BYTES)
})

test('a service that does not read stops only its client', async () => {
  const source = new LargeSource()
  const received = createHash('sha256')
  let read: (() => void) | undefined
  const { piko } = await pikoWithHttpService(async (request, response) => {
    if (request.url === '/large') {
      await new Promise<void>((resolve) => {
        read = resolve
      })
      for await (const chunk of request) received.update(chunk as Buffer)
    }
    response.end(request.url === '/large' ? 'received' : 'small')
  })
  const client = await piko.dial()
  client.send(`PUT /large HTTP/1.1\r\n${TO}Content-Length: ${LARGE_BYTES}\r\n\r\n`)
  const sent = source.into(client.socket)
  await source.stuck(await piko.dial())
  expect(source.writtenBytes).toBeLessThan(ON_THE_WAY_BYTES_MAX)
  read?.()
  await sent
  expect((await client.message()).body.toString()).toBe('received')
  expect(received.digest('hex')).toBe(source.hash.digest('hex'))
})

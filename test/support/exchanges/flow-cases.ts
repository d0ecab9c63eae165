import { once } from 'node:events'
import type { Readable, Writable } from 'node:stream'
import { expect } from 'vitest'
import { OK, ok, type ExchangeCases } from './exchange-case.ts'
import type { Fixture } from './fixture.ts'

/** Too large for any kernel buffer on the path. Chunks differ, because 251 is prime. */
const LARGE_BYTES = 32 * 1024 * 1024
const PATTERN = Uint8Array.from({ length: 251 }, (_, i) => i)
const PIECE_BYTES = 64 * 1024
const PATTERNS = Buffer.alloc(16 * PIECE_BYTES, PATTERN)

/** The most that all windows and socket buffers between the two ends may hold together. */
const ON_THE_WAY_BYTES_MAX = 24 * 1024 * 1024

const pieceAt = (offset: number, length: number) =>
  PATTERNS.subarray(offset % PATTERN.length).subarray(0, length)

/** Writes the large body as fast as backpressure allows, and counts the bytes. */
class LargeSource {
  writtenBytes = 0

  async into(sink: Writable): Promise<void> {
    while (this.writtenBytes < LARGE_BYTES) {
      const hasRoom = sink.write(pieceAt(this.writtenBytes, PIECE_BYTES))
      this.writtenBytes += PIECE_BYTES
      if (!hasRoom) await once(sink, 'drain')
    }
  }
}

/** Resolves when the large body has arrived unchanged. */
async function readLarge(source: Readable): Promise<void> {
  let offset = 0
  return new Promise((resolve, reject) => {
    source.resume().on('data', (piece: Buffer) => {
      if (!piece.equals(pieceAt(offset, piece.length))) reject(new Error(`changed at ${offset}`))
      offset += piece.length
      if (offset === LARGE_BYTES) resolve()
    })
    source.once('close', () => reject(new Error(`closed at ${offset}`)))
  })
}

/** Resolves once `progress` has not changed while many other requests were served. */
async function stuck({ open, send }: Fixture, progress: () => number): Promise<void> {
  const opened = await open('GET')
  let { client } = opened
  for (let before = -1; before !== progress();) {
    before = progress()
    for (let i = 0; i < 50; i++) {
      opened.peer.send(ok('small'))
      expect((await client.response()).body).toBe('small')
      client = send('GET')
      await opened.peer.head()
    }
  }
  client.sender.cancel()
}

/** A slow reader applies backpressure only to its own sender. */
export const FLOW_CASES: ExchangeCases = {
  'backpressure stalls only the sender, and 32 MiB then arrive each way': async (fixture) => {
    const { client, peer } = await fixture.open('PUT', { 'content-length': String(LARGE_BYTES) })
    peer.send(`${OK}\r\n`)
    await client.head()
    const unread = [client.pause(), peer.socket.pause().removeAllListeners('data')]
    const [up, down] = [new LargeSource(), new LargeSource()]
    const written = Promise.all([up.into(client.sender.body), down.into(peer.socket)])
    await stuck(fixture, () => up.writtenBytes + down.writtenBytes)
    expect(up.writtenBytes).toBeLessThan(ON_THE_WAY_BYTES_MAX)
    expect(down.writtenBytes).toBeLessThan(ON_THE_WAY_BYTES_MAX)
    await Promise.all([written.then(() => client.sender.end()), ...unread.map(readLarge)])
    peer.finish()
    expect((await client.rest()).ending).toBe('whole')
  },
}

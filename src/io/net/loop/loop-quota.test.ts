import { expect, onTestFinished, test, vi } from 'vitest'
import { FakeSocket } from '#test/support/fakes/fake-socket.ts'
import { readWithQuota, LoopQuota } from './loop-quota.ts'

/** Sockets that share one quota. Reading a chunk takes one millisecond per byte. */
function reading(socketCount, requestsPerRead = 0) {
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())
  const share = new LoopQuota(2)
  const seen = []
  const sockets = Array.from({ length: socketCount }, () => {
    const socket = new FakeSocket()
    const read = (chunk) => {
      nowMs += chunk.length
      share.requestCount += requestsPerRead
      seen.push(chunk.toString())
    }
    return socket
      .on('data', readWithQuota(socket.asSocket, share, read))
      .on('end', () => seen.push('end'))
  })
  /** Returns what is read in each of the next event-loop iterations. */
  const turns = async (count) => {
    const texts = []
    while (texts.length < count) {
      await new Promise((resolve) => process.nextTick(resolve))
      texts.push(seen.splice(0).join(' '))
      await new Promise((resolve) => setImmediate(resolve))
    }
    return texts
  }
  return { sockets, turns, seen }
}

test("LoopQuota: a client's sockets share one read quota per event-loop iteration and are served in order", async () => {
  const { sockets, turns } = reading(5)
  for (const [i, socket] of sockets.entries()) socket.push(`${i}`)
  expect(await turns(3)).toEqual(['0 1', '2 3', '4'])
})

test('LoopQuota: a slow read uses up the quota of later event-loop iterations, and EOF is delivered after the data', async () => {
  const { sockets, turns } = reading(1)
  for (const chunk of ['longer', 'x', null]) sockets[0].push(chunk)
  expect(await turns(4)).toEqual(['longer', '', '', 'x end'])
})

test('LoopQuota: a deferred chunk stays readable after the socket\'s "data" event handlers are removed', async () => {
  const { sockets, turns, seen } = reading(1)
  const [socket] = sockets
  socket.push('long')
  socket.push('x')
  await turns(1)
  socket.removeAllListeners('data')
  await turns(3)
  expect([seen, socket.isPaused(), socket.read().toString()]).toEqual([[], true, 'x'])
})

test.each([
  ['ordinary requests get eight times the time', 20, 16],
  ['costly requests get little more', 1, 3],
])('LoopQuota: %s', async (_, requestsPerRead, readCount) => {
  const { sockets, turns } = reading(20, requestsPerRead)
  for (const socket of sockets) socket.push('x')
  expect((await turns(1))[0].split(' ')).toHaveLength(readCount)
})

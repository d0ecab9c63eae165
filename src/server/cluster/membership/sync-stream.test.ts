import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { runSync, SyncCounters } from './sync-stream.ts'

/** Both ends of a connection. */
async function ends(): Promise<{ asking: Socket; asked: Socket }> {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const asking = connect({ port, host: '127.0.0.1', allowHalfOpen: true })
  const [asked] = (await once(server, 'connection')) as [Socket]
  onTestFinished(() => {
    server.close()
    asking.destroy()
    asked.destroy()
  })
  return { asking, asked }
}

test('runSync: both sides count the connection and the bytes transferred', async () => {
  const { asking, asked } = await ends()
  const [out, into] = [new SyncCounters(), new SyncCounters()]
  const heard: number[] = []
  const closed = Promise.all([once(asking, 'close'), once(asked, 'close')])
  runSync(asked, {
    bytesMax: 1_000_000,
    counters: into,
    receive: (message) => {
      heard.push(message.length)
      return message.length === 70_000 ? new Uint8Array(300_000) : undefined
    },
  })
  runSync(asking, {
    firstMessage: new Uint8Array(70_000),
    bytesMax: 1_000_000,
    counters: out,
    receive: (message) => {
      heard.push(message.length)
      return new Uint8Array(5)
    },
  })
  await closed
  expect(heard).toEqual([70_000, 300_000, 5])
  // Each message has a 4-byte length prefix.
  const [asksBytes, answerBytes] = [4 + 70_000 + 4 + 5, 4 + 300_000]
  expect(out).toEqual({
    connectionsIn: 0,
    connectionsOut: 1,
    bytesIn: answerBytes,
    bytesOut: asksBytes,
  })
  expect(into).toEqual({
    connectionsIn: 1,
    connectionsOut: 0,
    bytesIn: asksBytes,
    bytesOut: answerBytes,
  })
})

test('runSync: closes the stream on an oversized message and still counts its bytes', async () => {
  const { asking, asked } = await ends()
  const counters = new SyncCounters()
  const closed = once(asked, 'close')
  runSync(asked, { bytesMax: 10, counters, receive: () => undefined })
  asking.on('error', () => {})
  asking.write(Uint8Array.of(0, 0, 0, 11, 1))
  await closed
  expect(counters).toEqual({ connectionsIn: 1, connectionsOut: 0, bytesIn: 5, bytesOut: 0 })
})

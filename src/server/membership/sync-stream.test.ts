import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { runSync, SyncTally } from './sync-stream.ts'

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
  const [out, into] = [new SyncTally(), new SyncTally()]
  const heard: number[] = []
  const closed = Promise.all([once(asking, 'close'), once(asked, 'close')])
  runSync(asked, {
    bytesMax: 1_000_000,
    tally: into,
    receive: (message) => {
      heard.push(message.length)
      return message.length === 70_000 ? new Uint8Array(300_000) : undefined
    },
  })
  runSync(asking, {
    first: new Uint8Array(70_000),
    bytesMax: 1_000_000,
    tally: out,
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
  const tally = new SyncTally()
  const closed = once(asked, 'close')
  runSync(asked, { bytesMax: 10, tally, receive: () => undefined })
  asking.on('error', () => {})
  asking.write(Uint8Array.of(0, 0, 0, 11, 1))
  await closed
  expect(tally).toEqual({ connectionsIn: 1, connectionsOut: 0, bytesIn: 5, bytesOut: 0 })
})

import { expect, test } from 'vitest'
import { FakeSocket, settled } from '#test/support/fakes/fake-socket.ts'
import { PendingClientSocket } from './pending-client-socket.ts'

test('PendingClientSocket: closes the connection of a client that half-closed before its request was handled', async () => {
  const client = new FakeSocket()
  client.resume()
  client.receiveEnd()
  await settled()
  void new PendingClientSocket(client.asSocket, Buffer.alloc(0))
  await settled()
  expect(client.destroyed).toBe(true)
})

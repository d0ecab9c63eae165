import { expect, test } from 'vitest'
import { FakeSocket, settled } from '../../../test/support/fake-socket.ts'
import { WaitingSocket } from './waiting-socket.ts'

test('WaitingSocket: closes a client that half-closed before its request was handled', async () => {
  const client = new FakeSocket()
  client.resume()
  client.receiveEnd()
  await settled()
  void new WaitingSocket(client.asSocket, Buffer.alloc(0))
  await settled()
  expect(client.destroyed).toBe(true)
})

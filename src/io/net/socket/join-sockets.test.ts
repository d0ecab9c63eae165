import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { eventually } from '#test/support/runner/eventually.ts'
import { joinSockets } from './join-sockets.ts'
import { boundPort, listen } from './listen.ts'

test('joinSockets: when one socket disconnects, the other socket is closed even if its peer keeps sending', async () => {
  const service = createServer({ allowHalfOpen: true })
  const joining = createServer({ allowHalfOpen: true }, (client) => {
    joinSockets(
      client,
      connect({ host: '127.0.0.1', port: boundPort(service), allowHalfOpen: true }),
    )
  })
  for (const server of [service, joining]) {
    await listen(server, { host: '127.0.0.1', port: 0 }, 'test')
    onTestFinished(() => void server.close())
  }
  const client = connect(boundPort(joining), '127.0.0.1')
  const [served] = (await once(service, 'connection')) as [Socket]
  client.destroy()
  await once(served.resume(), 'end')
  served.on('error', () => {})
  await eventually(() => {
    served.write('an event')
    expect(served.destroyed).toBe(true)
  })
})

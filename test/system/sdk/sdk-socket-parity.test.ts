import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { dial } from '#sdk/index.ts'
import { listenOn, startNode } from '../../support/piko/sdk.ts'
import { generateScript, runScript } from '../../support/piko/socket-script.ts'
import { eventually } from '../../support/runner/eventually.ts'

/**
 * Runs the same operations on a pair of TCP sockets and on an SDK connection through a node, and
 * compares what each side observes. These are the accepted differences, as listed in
 * docs/reference/sdk-behaviour.md:
 *
 * 1. `destroy()` resets the connection unless `end()` has finished, with or without an error.
 * 2. A reset has the code `reset`.
 * 3. A paused reader gets the data that preceded a reset before it gets the error.
 * 4. If the peer ends and then destroys its connection, a side that stays half-open gets an error
 *    after 'end'. A socket notices only when it writes.
 * 5. Once the peer has destroyed its connection, data that stays unread for 10 s is dropped.
 *    src/sdk/stream-duplex.test.ts checks that in virtual time.
 */

const SCRIPT_COUNT = 200

async function startTcp() {
  // Like a connection of the SDK, a paused socket then buffers all that a script sends to it.
  const highWaterMark = 1024 * 1024
  const server = createServer({ highWaterMark, noDelay: true })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const { port } = server.address()
  // Difference 1.
  const destroy = (socket) =>
    socket.writableFinished ? socket.destroy() : socket.resetAndDestroy()
  return {
    async connect([isClientHalfOpen, isServerHalfOpen]) {
      const client = connect({ host: '127.0.0.1', port, highWaterMark, noDelay: true })
      const [[accepted]] = await Promise.all([once(server, 'connection'), once(client, 'connect')])
      client.allowHalfOpen = isClientHalfOpen
      accepted.allowHalfOpen = isServerHalfOpen
      return [client, accepted]
    },
    destroy,
    reset: destroy,
    // Difference 2. ENOTCONN is the result of ending a socket after a reset.
    isReset: (code) => ['ECONNRESET', 'EPIPE', 'ENOTCONN'].includes(code),
    // A socket that has read a FIN reads no more. Any other is destroyed by the reset.
    hasNoticedDeparture: (socket) => socket._readableState.ended,
  }
}

async function startSdk() {
  const { url, dialUrl } = await startNode()
  const listeners = [
    await listenOn('closing', { url }),
    await listenOn('half-open', { url, allowHalfOpen: true }),
  ]
  return {
    listeners,
    async connect([isClientHalfOpen, isServerHalfOpen]) {
      const listener = listeners[Number(isServerHalfOpen)]
      const dialled = dial(listener.endpoint, { url: dialUrl, allowHalfOpen: isClientHalfOpen })
      const [[accepted], client] = await Promise.all([once(listener, 'connection'), dialled])
      return [client, accepted]
    },
    destroy: (connection) => connection.destroy(),
    reset: (connection) => connection.on('error', () => {}).destroy(new Error('local')),
    isReset: (code) => code === 'reset',
    hasNoticedDeparture: (connection) => connection.stream.isClosed,
  }
}

/** `reset` emits its own argument as an error, which has no code. */
const observe = ({ readBytes, isIntact, events }) => ({
  readBytes,
  isIntact,
  events: events.filter((name) => name !== undefined),
})

/** Returns what a side of the SDK must observe, given what the socket in its place did. */
function getExpected(socket, { departure, sentBytes }, allowHalfOpen) {
  const observed = observe(socket)
  if (departure === undefined || (departure.hasEnded && departure.hasPeerEnded)) return observed
  // Difference 3.
  if (!departure.hasEnded)
    return departure.hasPeerReader ? { ...observed, readBytes: sentBytes } : observed
  // Differences 3 and 4.
  const staysHalfOpen = allowHalfOpen && observed.events[0] === 'end'
  if (!staysHalfOpen && socket.lostWriteCount < 2) return observed
  return { readBytes: sentBytes, isIntact: true, events: ['end', 'reset', 'close'] }
}

async function expectParity(script, tcp, sdk) {
  const text = JSON.stringify(script)
  const sockets = await runScript(script, tcp)
  const connections = await runScript(script, sdk).catch((cause) => {
    throw new Error(text, { cause })
  })
  for (const side of [0, 1]) {
    const expected = getExpected(sockets[side], sockets[1 - side], script.allowHalfOpen[side])
    expect(observe(connections[side]), `side ${side} of ${text}`).toEqual(expected)
  }
  return connections
}

test.each([
  ['client', 0],
  ['server', 1],
])(
  'a late reader gets the reply of a %s that ends and destroys its connection',
  async (_, side) => {
    const steps = ['write', 'end', 'destroy'].map((operation) => ({ side, operation, size: 100 }))
    const script = { allowHalfOpen: [false, false], steps }
    const connections = await expectParity(script, await startTcp(), await startSdk())
    expect(connections[1 - side].readBytes).toBe(100)
  },
)

test('a connection behaves like a socket under random operations, and is freed', async () => {
  const [tcp, sdk] = [await startTcp(), await startSdk()]
  for (let i = 0; i < SCRIPT_COUNT; i++) await expectParity(generateScript(), tcp, sdk)
  for (const listener of sdk.listeners) {
    await eventually(() => expect(listener.connectionCount).toBe(0))
    // A tunnel closes only when it has no streams left.
    await listener.close()
  }
})

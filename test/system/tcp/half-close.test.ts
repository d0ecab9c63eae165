import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { dial } from '#sdk/index.ts'
import { WebSocketStream } from '#io/websocket/tcp-stream.ts'
import { DELIVERY_TIMEOUT_MS, WebSocketTransport } from '#io/websocket/transport.ts'
import { ENDPOINT } from '../../support/piko/piko.ts'
import { BUNDLE } from '../../support/piko/running-program.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { startForward, startTcpEdge } from '../../support/piko/tcp.ts'

/** One direction of a TCP connection goes on after the other has ended. */

const PIECE = Buffer.alloc(64 * 1024)
const PIECES = 320

const upload = () => Readable.from(Array.from({ length: PIECES }, () => PIECE))

/** A service that says `bye` and ends its side at once. It resolves with its first connection. */
async function start() {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('error', () => {}).end('bye')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const { proxy } = (await startTcpEdge('one node', server.address())).edge.addresses
  const accepted = once(server, 'connection').then(([socket]) => socket)
  return { proxy, url: `http://127.0.0.1:${proxy.port}`, accepted }
}

function stdio(url) {
  const child = spawn(process.execPath, [
    BUNDLE,
    'forward',
    'stdio',
    ENDPOINT,
    '--connect.url',
    url,
  ])
  onTestFinished(() => void child.kill('SIGKILL'))
  child.stdin.on('error', () => {})
  return { child, exited: once(child, 'exit') }
}

/** Each sends its upload only after the end of the service has arrived. */
const CLIENTS = {
  async 'forward stdio'({ url }) {
    const { child, exited } = stdio(url)
    expect(await text(child.stdout)).toBe('bye')
    await pipeline(upload(), child.stdin)
    expect(await exited).toEqual([0, null])
  },
  async 'forward tcp'({ proxy }) {
    const socket = connect({ ...(await startForward(proxy)).address, allowHalfOpen: true })
    await once(socket.resume(), 'end')
    await pipeline(upload(), socket)
  },
  async dial({ url }) {
    const connection = await dial(ENDPOINT, { url, allowHalfOpen: true })
    await once(connection.resume(), 'end')
    await pipeline(upload(), connection)
  },
}

test.each(Object.keys(CLIENTS))(
  '%s delivers the whole upload to a service that half-closed first',
  async (name) => {
    const fixture = await start()
    const received = fixture.accepted.then(async (socket) => (await buffer(socket)).length)
    const [count] = await Promise.all([received, CLIENTS[name](fixture)])
    expect(count).toBe(PIECES * PIECE.length)
  },
)

test('forward stdio closes its stdout pipe when the service half-closes, and keeps forwarding stdin', async () => {
  const { url, accepted } = await start()
  const command = [process.execPath, BUNDLE, 'forward', 'stdio', ENDPOINT, '--connect.url', url]
  const shell = spawn('sh', ['-c', '"$@" | (cat; echo " and out")', 'sh', ...command])
  onTestFinished(() => void shell.stdin.destroy())
  let heard = ''
  shell.stdout.on('data', (bytes) => (heard += String(bytes)))
  await expect.poll(() => heard).toBe('bye and out\n')
  shell.stdin.end('more')
  expect(await text(await accepted)).toBe('more')
})

test.runIf(process.platform === 'linux').each([
  ['has room', '', 0, 'bye'],
  ['is full', 'file=/dev/full', 1, ''],
  ['fills up during the last write', 'limit=2', 1, 'by'],
])('forward stdio to a file on a disk that %s', async (_, setup, code, content) => {
  const { url } = await start()
  const file = join(makeStateDir(), 'download')
  const command = [process.execPath, BUNDLE, 'forward', 'stdio', ENDPOINT, '--connect.url', url]
  const script = `${setup}\n prlimit --fsize=$limit "$@" > "$file"`
  writeFileSync(file, '')
  const env = { ...process.env, file, limit: 'unlimited' }
  const shell = spawn('sh', ['-c', script, 'sh', ...command], { env, stdio: 'ignore' })
  expect([(await once(shell, 'exit'))[0], readFileSync(file, 'utf8')]).toEqual([code, content])
})

test('forward stdio exits with code 1 when a half-closed service resets the connection', async () => {
  const { url, accepted } = await start()
  const { child, exited } = stdio(url)
  await text(child.stdout)
  ;(await accepted).resetAndDestroy()
  upload().pipe(child.stdin)
  expect(await exited).toEqual([1, null])
})

test("without allowHalfOpen, an upload that is cut short by the service's FIN fails with an error", async () => {
  const connection = await dial(ENDPOINT, { url: (await start()).url })
  await expect(pipeline(upload(), connection.resume())).rejects.toThrow(Error)
})

test('an ended WebSocket stream waits for the delivery timeout before dropping a peer that does not read', async () => {
  const server = createServer({ pauseOnConnect: true })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const socket = connect(server.address().port, '127.0.0.1')
  const [[peer]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')])
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => {
    vi.useRealTimers()
    peer.destroy()
    server.close()
  })
  const transport = new WebSocketTransport(socket, new Uint8Array(0), 'client')
  const stream = new WebSocketStream(transport, { supportsHalfClose: true })
  const closed = new Promise((resolve) => (stream.onClosed = resolve))
  stream.attach({ data() {}, end() {}, drain() {}, reset() {} })
  stream.onEmptyMessage()
  stream.write(Buffer.from('last bytes'))
  stream.end()
  await vi.advanceTimersByTimeAsync(DELIVERY_TIMEOUT_MS - 1)
  expect(socket.destroyed).toBe(false)
  await vi.advanceTimersByTimeAsync(1)
  expect(String(await closed)).toContain('waiting for the peer to read the remaining data')
})

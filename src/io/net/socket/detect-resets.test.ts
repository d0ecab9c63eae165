import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { createInterface } from 'node:readline'
import { connect as connectTls } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { TestCa } from '#test/support/tls/certificates.ts'
import { skipTestsIf } from '#test/support/runner/skip-tests-if.ts'
import { detectResets } from './detect-resets.ts'
import { deferWriteErrors } from './read-before-error.ts'

/** The interpreter itself, because a version manager's shim is slow to start. */
const python = spawnSync('python3', ['-c', 'import sys; print(sys.executable)'])
  .stdout?.toString()
  .trim()
const canRun = process.platform === 'linux' && Boolean(python)
skipTestsIf(canRun ? undefined : 'the reset detection tests need Linux and python3')

const { cert, key } = new TestCa().issue()

/** Accepts one connection. On SIGUSR1, sends "data", runs the given steps and resets it. */
const PEER = `import signal, socket, struct, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
steps, *certificate = sys.argv[1:]
server = socket.create_server(('127.0.0.1', 0))
print(server.getsockname()[1], flush=True)
peer = server.accept()[0]
peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
if certificate:
  import ssl
  context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
  context.load_cert_chain(*certificate)
  peer = context.wrap_socket(peer, server_side=True)
print('ready', flush=True)
signal.sigwait([signal.SIGUSR1])
peer.sendall(b'data')
if 'close_notify' in steps:
  peer.setblocking(False)
  try: peer.unwrap()
  except ssl.SSLWantReadError: pass
if 'FIN' in steps: socket.socket.shutdown(peer, socket.SHUT_WR)
peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
peer.close()`

/** Blocks the event loop until the peer has exited, so that one poll finds all that it sent. */
function runPeerToExit({ pid }) {
  const script = `kill -USR1 ${pid}; until grep -q zombie /proc/${pid}/status; do sleep 0.01; done`
  spawnSync('sh', ['-c', script])
}

test.each([
  ['TCP', 'nothing', 'reading', 'ECONNRESET'],
  ['TCP', 'nothing', 'paused', 'ECONNRESET'],
  ['TCP', 'nothing', 'half-closed', 'ECONNRESET'],
  ['TCP', 'nothing', 'closing', 'ECONNRESET'],
  ['TCP', 'nothing', 'writing', 'ECONNRESET'],
  ['TCP', 'FIN', 'writing', 'end'],
  ['TCP', 'FIN', 'reading', 'end'],
  ['TCP', 'FIN', 'paused', 'end'],
  ['TCP', 'FIN', 'half-closed', 'end'],
  ['TLS', 'nothing', 'reading', 'ECONNRESET'],
  ['TLS', 'nothing', 'paused', 'ECONNRESET'],
  ['TLS', 'nothing', 'half-closed', 'ECONNRESET'],
  ['TLS', 'nothing', 'closing', 'ECONNRESET'],
  ['TLS', 'nothing', 'writing', 'ECONNRESET'],
  ['TLS', 'close_notify', 'writing', 'end'],
  ['TLS', 'FIN', 'reading', 'end'],
  ['TLS', 'FIN', 'closing', 'end'],
  ['TLS', 'close_notify', 'reading', 'end'],
  ['TLS', 'close_notify', 'paused', 'end'],
  ['TLS', 'close_notify', 'closing', 'end'],
])(
  'detectResets: %s with %s between data and reset, while %s, gives the data and %s',
  { tags: 'slow' },
  async (protocol, steps, state, expected) => {
    const isTls = protocol === 'TLS'
    const peer = spawn(python, ['-c', PEER, steps, ...(isTls ? [cert, key] : [])])
    onTestFinished(() => void peer.kill('SIGKILL'))
    const lines = createInterface(peer.stdout)[Symbol.asyncIterator]()
    const port = Number((await lines.next()).value)
    const options = { host: '127.0.0.1', port, allowHalfOpen: true, rejectUnauthorized: false }
    const socket = isTls ? connectTls(options) : connect(options)
    onTestFinished(() => void socket.destroy())
    await Promise.all([once(socket, isTls ? 'secureConnect' : 'connect'), lines.next()])
    detectResets(socket)
    deferWriteErrors(socket.on('error', () => {}))
    let received = ''
    socket.on('data', (chunk) => (received += chunk))
    const outcome = once(socket, 'end').then(
      () => 'end',
      ({ code }) => code,
    )
    if (state === 'half-closed') await once(socket.end(), 'finish')
    if (state === 'paused') socket.pause()
    runPeerToExit(peer)
    if (state === 'closing') socket.end()
    if (state === 'writing') socket.write('unread')
    await once(peer, 'exit')
    socket.resume()
    expect([await outcome, received]).toEqual([expected, 'data'])
  },
)

// The first row shows that this Node needs the workaround. If it fails, libuv has been fixed.
test.each([
  ['without', 'end'],
  ['with', 'ECONNRESET'],
])(
  'a socket %s detectResets that resumes in the same poll as a reset gives the data and %s',
  async (mode, expected) => {
    const peer = spawn(python, ['-c', PEER, 'nothing'])
    onTestFinished(() => void peer.kill('SIGKILL'))
    const lines = createInterface(peer.stdout)[Symbol.asyncIterator]()
    const port = Number((await lines.next()).value)
    let received = ''
    // With `onread`, pausing stops libuv's reads at once, as a full buffer does otherwise.
    const onread = {
      buffer: Buffer.alloc(16),
      callback: (length, buffer) => void (received += buffer.toString('utf8', 0, length)),
    }
    const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true, onread })
    const server = createServer((trigger) => {
      socket.resume()
      trigger.destroy()
    })
    onTestFinished(() => void (socket.destroy(), server.close()))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    await Promise.all([socket.connecting && once(socket, 'connect'), lines.next()])
    if (mode === 'with') detectResets(socket)
    const outcome = new Promise((resolve) => {
      socket.on('end', () => resolve('end')).on('error', ({ code }) => resolve(code))
    })
    // The peer never reads, so libuv polls this socket only for writing.
    socket.pause().write(Buffer.alloc(32 * 1024 * 1024))
    for (let i = 0; i < 2; i++) await new Promise(setImmediate)
    // The next poll reports this connection first, and then the reset.
    const dial = `import socket; socket.create_connection(('127.0.0.1', ${server.address().port}))`
    spawnSync(python, ['-c', dial])
    runPeerToExit(peer)
    expect([await outcome, received]).toEqual([expected, 'data'])
  },
)

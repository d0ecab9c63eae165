import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { describe, expect, onTestFinished, test } from 'vitest'
import { eventually } from '../../support/runner/eventually.ts'
import { BUNDLE } from '../../support/piko/running-program.ts'

/** Starts a node with a listening socket at `host`, as sd_listen_fds(3) describes. */
async function activate(host: string | undefined, bindAddr: string, listenPid = '$$') {
  const holder = createServer()
  await once(holder.listen(0, host), 'listening')
  const { port } = holder.address()
  const flags = ['upstream', 'admin', 'cluster.gossip'].map(
    (name) => `--${name}.bind-addr=127.0.0.1:0`,
  )
  const proxyFlag = `--proxy.bind-addr=${bindAddr.replace('PORT', port)}`
  const script = `export LISTEN_PID=${listenPid} LISTEN_FDS=1; exec "$@"`
  const command = [process.execPath, BUNDLE, 'server', proxyFlag, ...flags]
  const child = spawn('sh', ['-c', script, 'sh', ...command], {
    stdio: ['ignore', 'ignore', 'pipe', holder['_handle'].fd],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  holder.close()
  let log = ''
  child.stderr.on('data', (chunk) => (log += chunk))
  return {
    request: async () => fetch(`http://127.0.0.1:${port}`, { headers: { 'x-piko-endpoint': 'a' } }),
    readLog: () => log,
  }
}

describe.skipIf(process.platform !== 'linux')('socket activation', () => {
  test.each([
    ['127.0.0.1', '127.0.0.1:PORT'],
    [undefined, ':PORT'],
  ])('a request that was queued at %s before the start is answered', async (host, bindAddr) => {
    const node = await activate(host, bindAddr)
    expect((await node.request()).status).toBe(502)
  })

  test('a socket that is not configured is reported, and its connections are reset', async () => {
    const node = await activate('127.0.0.1', '127.0.0.1:0')
    await expect(node.request()).rejects.toMatchObject({ cause: { code: 'ECONNRESET' } })
    await eventually(() => expect(node.readLog()).toContain('matches no configured address'))
    await eventually(() => expect(node.readLog()).toContain('node started'))
  })

  test('a socket on all interfaces is not used for a loopback address', async () => {
    const node = await activate(undefined, '127.0.0.1:PORT')
    await eventually(() => expect(node.readLog()).toContain('systemd holds it for another address'))
  })

  test('sockets that were passed to another process are ignored', async () => {
    const node = await activate('127.0.0.1', '127.0.0.1:PORT', '1')
    await eventually(() => expect(node.readLog()).toContain('already in use; stop the process'))
  })
})

import { expect, test } from 'vitest'
import { cleanUp } from '../../support/runner/clean-up.ts'
import { metricOf, startNodeProcess } from '../../support/piko/cluster.ts'
import { dialPort, ENDPOINT, startServer, startTcpAgent } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { startForward } from '../../support/piko/tcp.ts'

/** A process that exits without a graceful shutdown resets its connections first. */

const LONG_GRACE = '--grace-period=10m'
/** Makes SIGURG throw an uncaught exception. */
const CRASH_HOOK = '--import=data:text/javascript,process.on("SIGURG",()=>{throw(Error())})'

async function startService() {
  const service = await RawService.start()
  cleanUp(async () => service.close())
  return service
}

/** Returns both ends of a new WebSocket. */
async function openWebSocket(proxy, service) {
  const client = await dialPort(proxy)
  const upgrade = 'Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n'
  client.send(`GET / HTTP/1.1\r\nHost: ${ENDPOINT}.example.com\r\n${upgrade}`)
  const peer = await service.connection()
  await peer.head()
  peer.send(`HTTP/1.1 101 OK\r\n${upgrade}`)
  await client.head()
  client.send('ping')
  await peer.until('ping')
  return [client, peer]
}

async function signalTwice(program) {
  program.child.kill('SIGINT')
  await program.line(/received signal/)
  expect((await program.stop('SIGTERM')).code).toBe(143)
}

async function crash(program) {
  expect((await program.stop('SIGURG')).code).toBe(1)
}

test.each([
  ['a second signal', 1, signalTwice],
  ['a second signal', 2, signalTwice],
  ['an uncaught exception', 2, crash],
])('%s at an agent with %i processes resets both ends', async (_, workers, end) => {
  const [node, service] = [await startServer(), await startService()]
  const url = `--connect.url=http://127.0.0.1:${node.addresses.upstream.port}`
  const command = ['agent', 'http', ENDPOINT, `${service.port}`, url, `--workers=${workers}`]
  const agent = new RunningProgram([CRASH_HOOK, BUNDLE, ...command, LONG_GRACE])
  await expect.poll(async () => metricOf(node, 'piko_upstreams_connected_upstreams')).toBe(workers)
  const wires = [
    ...(await openWebSocket(node.addresses.proxy, service)),
    ...(await openWebSocket(node.addresses.proxy, service)),
  ]
  await end(agent)
  for (const wire of wires) expect(await wire.ending()).toBe('reset')
})

test.each([1, 2])(
  'a second signal at a node with %i workers resets both ends, but piko forward resumes',
  async (workers) => {
    const node = await startNodeProcess('n1', [LONG_GRACE, `--workers=${workers}`])
    const service = await startService()
    await startTcpAgent(node.upstream, service)
    await node.program.line(/upstream connected/)
    const forwarded = await dialPort((await startForward(node.proxy)).address)
    const forwardedPeer = await service.connection()
    forwardedPeer.send('before')
    await forwarded.until('before')
    forwarded.send('ack')
    await forwardedPeer.until('ack')
    const wires = await openWebSocket(node.proxy, service)
    await signalTwice(node.program)
    for (const wire of wires) expect(await wire.ending()).toBe('reset')
    await startServer(
      ['proxy', 'upstream'].map((name) => `--${name}.bind-addr=127.0.0.1:${node[name].port}`),
    )
    forwarded.send('after')
    expect(await forwardedPeer.until('after')).toBe('after')
  },
)

test('an uncaught exception in piko forward resets both ends', async () => {
  const [node, service] = [await startServer(), await startService()]
  await startTcpAgent(node.addresses.upstream, service)
  const url = `--connect.url=http://127.0.0.1:${node.addresses.proxy.port}`
  const forward = new RunningProgram([CRASH_HOOK, BUNDLE, 'forward', 'tcp', '0', ENDPOINT, url])
  const [, port] = await forward.line(/127\.0\.0\.1:(\d+)/)
  const client = await dialPort({ host: '127.0.0.1', port: Number(port) })
  const peer = await service.connection()
  peer.send('hello')
  await client.until('hello')
  client.send('ack')
  await peer.until('ack')
  await crash(forward)
  expect([await client.ending(), await peer.ending()]).toEqual(['reset', 'reset'])
})

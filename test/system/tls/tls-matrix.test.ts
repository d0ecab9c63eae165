import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { Worker } from 'node:worker_threads'
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer, createWebSocketStream } from 'ws'
import { dial } from '#sdk/dial.ts'
import { listen } from '#sdk/listen.ts'
import type { ClientTlsOptions } from '#io/net/tls/client-tls.ts'
import type { HostPort } from '#std/host-port.ts'
import { waitForEndpoint, startCluster, startMember } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { dialPort, ENDPOINT, startAgent, startTcpAgent } from '../../support/piko/piko.ts'
import { startForward } from '../../support/piko/tcp.ts'
import { CLUSTER_SECRET_FLAG, TlsSetup } from '../../support/tls/tls-setup.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { cleanUp, startShared } from '../../support/runner/clean-up.ts'
import { createRequest, directConnection } from '#io/net/outbound/http-connection.ts'
import { SocketDialer } from '#io/net/socket/socket-dialer.ts'
import { readCertificate } from '../../support/tls/certificates.ts'
import { WAIT_TIMEOUT_MS } from '../../support/runner/eventually.ts'

const sha256 = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex')

/** Answers what it was sent, and the scheme that the client used. */
async function echoService(): Promise<HttpService> {
  const service = await HttpService.start(async (request, response) => {
    const pieces: Buffer[] = []
    for await (const piece of request) pieces.push(piece as Buffer)
    response.writeHead(200, { 'x-seen-proto': String(request.headers['x-forwarded-proto']) })
    response.end(Buffer.concat(pieces))
  })
  new WebSocketServer({ server: service.server }).on('connection', (client) => {
    client.on('message', (message, isBinary) => client.send(message, { binary: isBinary }))
  })
  cleanUp(async () => service.close())
  return service
}

/** The same for bare connections. */
async function echoTcpService(): Promise<{ port: number }> {
  const server = createServer((socket) => socket.on('error', () => {}).pipe(socket))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  return { port: (server.address() as AddressInfo).port }
}

/** Two nodes, and what `register` puts behind the first. */
async function start(
  setup: TlsSetup,
  register: (upstream: HostPort, setup: TlsSetup) => Promise<unknown> = registerEcho,
): Promise<readonly ClusterMember[]> {
  const nodes = await startCluster(2, { flags: setup.serverFlags })
  const [owner, other] = nodes as [ClusterMember, ClusterMember]
  await register(owner.addresses.upstream, setup)
  await waitForEndpoint(other, owner.id)
  return nodes
}

async function registerEcho(upstream: HostPort, setup: TlsSetup): Promise<void> {
  await startAgent(upstream, await echoService(), { flags: setup.connectFlags(upstream) })
}

async function registerTcpEcho(upstream: HostPort, setup: TlsSetup): Promise<void> {
  await startTcpAgent(upstream, await echoTcpService(), { flags: setup.connectFlags(upstream) })
}

/** What the SDK is told of a port: its URL, and whom to trust. */
function sdkOptions({ port }: HostPort, { scheme, connectOptions: tls }: TlsSetup) {
  return {
    url: `${scheme}://127.0.0.1:${port}`,
    ...(tls && { tls: { rootCas: tls.ca, cert: tls.cert, key: tls.key } as ClientTlsOptions }),
  }
}

/** A program that listens itself, and echoes. */
async function registerSdk(upstream: HostPort, setup: TlsSetup): Promise<void> {
  const listener = await listen(ENDPOINT, sdkOptions(upstream, setup))
  onTestFinished(() => listener.shutdown())
  listener.on('connection', (connection) => connection.on('error', () => {}).pipe(connection))
}

/** A WebSocket of a client, at the proxy port. */
function openWebSocket({ port }: HostPort, setup: TlsSetup, path: string): WebSocket {
  const scheme = setup.mode === 'plain' ? 'ws' : 'wss'
  const socket = new WebSocket(`${scheme}://127.0.0.1:${port}${path}`, {
    ...setup.connectOptions,
    headers: { 'x-piko-endpoint': ENDPOINT },
  })
  onTestFinished(() => socket.terminate())
  return socket
}

/** The ways to a TCP endpoint: the route itself, the SDK, and a port of forward. */
const TCP_CLIENTS = {
  route: async (proxy: HostPort, setup: TlsSetup) =>
    createWebSocketStream(openWebSocket(proxy, setup, `/_piko/v1/tcp/${ENDPOINT}`)),
  sdk: async (proxy: HostPort, setup: TlsSetup) => dial(ENDPOINT, sdkOptions(proxy, setup)),
  forward: async (proxy: HostPort, setup: TlsSetup) => {
    const { address } = await startForward(proxy, { flags: setup.connectFlags(proxy) })
    return (await dialPort(address)).socket
  },
}

/** What comes back, in the same number of bytes. */
async function echoedBytes(connection: Duplex, bytes: Buffer): Promise<Buffer> {
  onTestFinished(() => void connection.destroy())
  connection.write(bytes)
  const pieces: Buffer[] = []
  let length = 0
  for await (const piece of connection) {
    pieces.push(piece as Buffer)
    length += (piece as Buffer).length
    if (length >= bytes.length) break
  }
  return Buffer.concat(pieces)
}

/** `piko status …`, asked of a node. */
async function status(node: ClusterMember, setup: TlsSetup, words: string) {
  const url = `${setup.scheme}://127.0.0.1:${node.addresses.admin.port}`
  const flags = ['--server.url', url, ...setup.clientFlags('--tls')]
  return runPiko(['status', ...words.split(' '), ...flags])
}

describe.each(['plain', 'TLS', 'mTLS'] as const)('with %s on every port', (mode) => {
  const setup = new TlsSetup(mode)
  let nodes: readonly ClusterMember[]
  beforeAll(async () => startShared(async () => void (nodes = await start(setup))))

  test('request and response bodies arrive intact, both directly and through a relay', async () => {
    const body = randomBytes(1_000_000)
    for (const { addresses } of nodes) {
      const options = { method: 'POST', tls: setup.connectOptions }
      const answer = await send(addresses.proxy, options, body)
      expect(answer.status).toBe(200)
      expect(sha256(answer.body)).toBe(sha256(body))
      expect(answer.headers['x-seen-proto']).toBe(setup.scheme)
    }
  })

  test('WebSocket messages are echoed, both directly and through a relay', async () => {
    for (const { addresses } of nodes) {
      const socket = openWebSocket(addresses.proxy, setup, '/')
      await once(socket, 'open')
      const message = randomBytes(200_000)
      socket.send(message)
      const [echo] = (await once(socket, 'message')) as [Buffer]
      expect(sha256(echo)).toBe(sha256(message))
    }
  })

  test.each([
    ['an agent', registerTcpEcho],
    ['an SDK listener', registerSdk],
  ])('TCP data is echoed by %s, both directly and through a relay', async (_who, register) => {
    const bytes = randomBytes(300_000)
    for (const { addresses } of await start(setup, register)) {
      for (const connect of Object.values(TCP_CLIENTS)) {
        const connection = await connect(addresses.proxy, setup)
        expect(sha256(await echoedBytes(connection, bytes))).toBe(sha256(bytes))
      }
    }
  })

  test('status commands work against a node directly and with --forward', async () => {
    const [owner, other] = nodes as [ClusterMember, ClusterMember]
    const asked = { code: 0, stdout: 'my-endpoint: 1\n', stderr: '' }
    expect(await status(owner, setup, 'upstream endpoints')).toEqual(asked)
    expect(await status(other, setup, 'upstream endpoints --forward n1')).toEqual(asked)
  })
})

test('a cluster keeps serving while it is migrated to TLS node by node', async () => {
  const [before, after] = [new TlsSetup('plain'), new TlsSetup('TLS')]
  // The plain one is told first whom to trust.
  const trust = after.clientFlags('--admin.tls.client')
  const first = await startMember('n1', [CLUSTER_SECRET_FLAG, ...trust])
  const join = `--cluster.join=127.0.0.1:${first.addresses.gossip.port}`
  const second = await startMember('n2', [...after.serverFlags, join])
  await registerEcho(first.addresses.upstream, before)
  await waitForEndpoint(second, 'n1')
  await second.log.logged('node advertised an address', 2)
  await first.log.logged('node advertised an address', 2)
  const ways = [
    { node: first, setup: before, to: 'n2' },
    { node: second, setup: after, to: 'n1' },
  ]
  for (const { node, setup, to } of ways) {
    const answer = await send(node.addresses.proxy, { tls: setup.connectOptions })
    expect(answer.headers['x-seen-proto']).toBe(setup.scheme)
    const { stdout } = await status(node, setup, `cluster node local --forward ${to}`)
    expect(stdout).toContain(`id: ${to}`)
  }
})

/** An HTTPS server that sets `answered` when its first bytes are on their way to the client. */
const QUICK_SERVER = `
  const { parentPort, workerData: { answered, ...pair } } = require('node:worker_threads')
  const { connect, createServer } = require('node:net')
  const tell = () => Atomics.notify(answered, Atomics.store(answered, 0, 1) - 1)
  const https = require('node:https').createServer(pair, (_request, response) => response.end())
  const front = createServer((client) => {
    const back = client.on('error', () => {}).pipe(connect(https.address().port, '127.0.0.1'))
    back.on('data', (chunk) => client.write(chunk, tell))
  })
  https.listen(0, '127.0.0.1', () =>
    front.listen(0, '127.0.0.1', () => parentPort.postMessage(front.address().port)))`

test('an outbound HTTPS request works when the server answers the handshake before node:http gets the socket', async () => {
  const { server, authority } = new TlsSetup('TLS')
  const answered = new Int32Array(new SharedArrayBuffer(4))
  const workerData = { answered, ...readCertificate(server) }
  const thread = new Worker(QUICK_SERVER, { eval: true, workerData })
  onTestFinished(async () => void (await thread.terminate()))
  const [port] = await once(thread, 'message')
  const url = new URL(`https://127.0.0.1:${port}`)
  const tls = { connectOptions: () => ({ ca: authority.pem, host: url.hostname }) }
  const { signal } = new AbortController()
  const direct = directConnection({ url, tls, dialer: new SocketDialer(), signal })
  const request = createRequest(url, {
    createConnection: (options, created) =>
      direct.createConnection(options, (error, socket) => {
        Atomics.wait(answered, 0, 0, WAIT_TIMEOUT_MS)
        created(error, socket)
      }),
  })
  const [response] = await once(request.end(), 'response')
  expect(response.resume().statusCode).toBe(200)
})

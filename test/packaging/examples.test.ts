import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { dial, listen, serve } from '#sdk/index.ts'
import { HttpService } from '../support/http/http-service.ts'
import type { RunningServer } from '../support/piko/piko.ts'
import { RunningProgram } from '../support/piko/running-program.ts'
import { startNode } from '../support/piko/sdk.ts'
import { whyNoRedis } from '../support/servers/database-server.ts'

/** The examples, each run as its line in examples/README.md says. */

const README = readFileSync('examples/README.md', 'utf8')
const LINES = Array.from(README.matchAll(/^\| `node (\S+)` \|/gm), ([, path = '']) => path)
/** The endpoint of each upstream. */
const ENDPOINTS = new Map(
  Array.from(
    README.matchAll(/^\| `node \S+\/(\S+)\.js` \| [^|]+ \| `(\S+)` \|$/gm),
    ([, name = '', endpoint = '']) => [name, endpoint],
  ),
)

/** Asks the endpoint of an upstream for a path. */
async function ask(node: RunningServer, name: string, path: string): Promise<Response> {
  const headers = { 'x-piko-endpoint': ENDPOINTS.get(name) ?? '' }
  return fetch(`http://127.0.0.1:${node.addresses.proxy.port}${path}`, { headers })
}

function run(name: string, url: string, env: Record<string, string> = {}): RunningProgram {
  const path = LINES.find((line) => line.endsWith(`/${name}.js`))
  if (path === undefined) throw new Error(`${name} has no line in examples/README.md`)
  return new RunningProgram([path], { ...env, PIKO_URL: url })
}

/** Runs an upstream until it is connected. */
async function upstream(name: string): Promise<RunningServer> {
  const { node, url } = await startNode()
  await run(name, url).line(/connected/)
  return node
}

test('every example has a test', () => {
  const tested = ['http-server', 'express', 'hono', 'tcp-echo', 'forward', 'fetch', 'redis']
  const names = LINES.map((path) => path.slice(path.lastIndexOf('/') + 1, -'.js'.length))
  expect(names).toEqual(tested)
})

test('each upstream example uses a distinct endpoint, so that they can run at the same time', () => {
  expect([...ENDPOINTS.keys()]).toEqual(['http-server', 'express', 'hono', 'tcp-echo', 'forward'])
  const demo = /default: '(my-\S+)'/.exec(readFileSync('examples/demo/options.ts', 'utf8'))?.[1]
  expect(demo).toBeDefined()
  // The one of the README and of getting started.
  expect(new Set([...ENDPOINTS.values(), demo, 'my-endpoint']).size).toBe(7)
})

test('the http-server example responds to a request', async () => {
  const node = await upstream('http-server')
  expect(await (await ask(node, 'http-server', '/some/path')).text()).toBe(
    'hello from /some/path\n',
  )
})

test.each(['express', 'hono'])('the %s example responds to a request', async (name) => {
  const node = await upstream(name)
  expect(await (await ask(node, name, '/hello/you')).text()).toBe('hello you\n')
  expect((await ask(node, name, '/nowhere')).status).toBe(404)
})

test('the tcp-echo example echoes its input', async () => {
  const node = await upstream('tcp-echo')
  const { port } = node.addresses.proxy
  const endpoint = ENDPOINTS.get('tcp-echo') ?? ''
  const socket = await dial(endpoint, { url: `http://127.0.0.1:${port}`, allowHalfOpen: true })
  socket.end('echo')
  expect(await text(socket)).toBe('echo')
})

test('the forward example forwards requests to a local service', async () => {
  const service = await HttpService.start((_request, response) => void response.end('here'))
  onTestFinished(async () => service.close())
  const { node, url } = await startNode()
  await run('forward', url, { PORT: String(service.port) }).line(/connected/)
  expect(await (await ask(node, 'forward', '/')).text()).toBe('here')
})

test('the fetch example sends a request to an endpoint', async () => {
  const { url, dialUrl } = await startNode()
  const handler = (request: Request): Response => new Response(new URL(request.url).pathname)
  const listener = await serve(ENDPOINTS.get('hono') ?? '', handler, { url })
  onTestFinished(async () => listener.shutdown())
  const { code, stdout } = await run('fetch', dialUrl).ended
  expect([code, stdout]).toEqual([0, '200 /hello/you\n'])
})

/** A redis-server as the upstream `my-redis`; resolves with where it listens. */
async function startRedis(): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'piko-redis-'))
  const path = join(folder, 'redis.sock')
  const server = spawn('redis-server', ['--port', '0', '--unixsocket', path, '--save', ''], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  onTestFinished(async () => {
    server.kill('SIGKILL')
    await once(server, 'close')
    rmSync(folder, { recursive: true })
  })
  for await (const chunk of server.stdout.iterator({ destroyOnReturn: false })) {
    if (String(chunk).includes('eady to accept connections')) break
  }
  server.stdout.resume()
  return path
}

test('the redis example gets a PONG from Redis through Piko', async ({ skip }) => {
  const skipReason = whyNoRedis()
  if (skipReason !== undefined) skip(skipReason)
  const path = await startRedis()
  const { url, dialUrl } = await startNode()
  const listener = await listen('my-redis', { url })
  onTestFinished(async () => listener.shutdown())
  listener.on('connection', (connection) => {
    pipeline(connection, connect(path), connection, () => {})
  })
  const { code, stdout, stderr } = await run('redis', dialUrl).ended
  expect([code, stdout, stderr]).toEqual([0, 'PONG\n', ''])
})

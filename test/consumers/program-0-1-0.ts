// A program for release 0.1.0. It compiles and runs unchanged with every later release.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Connection, dial, listen, Listener, serve } from '../../src/sdk/index.ts'
import type {
  ConnectOptions,
  FetchHandler,
  ListenOptions,
  RequestFacts,
} from '../../src/sdk/index.ts'

const { PIKO_URL = '', PROXY_URL = '' } = process.env
const options: ListenOptions = { url: PIKO_URL, tunnels: 1, backoff: { minMs: 50 } }

// Addresses are read as strings.
function hostOf({ url = 'http://localhost:8001', proxyUrl }: ConnectOptions): string {
  const through: string | undefined = proxyUrl
  return (through ?? url).replace('http://', '')
}
assert.equal(hostOf(options), new URL(PIKO_URL).host)
assert.ok(options.url?.startsWith('http://'))

// A handler is called directly, wrapped, and passed on as a function of the facts.
const greet: FetchHandler = (_request, { peerAddress }) => new Response(`hello ${peerAddress}`)
const facts: RequestFacts = {
  endpoint: 'web',
  requestId: '1',
  peerAddress: 'tester',
  forwardedFor: [],
}
assert.equal(await (await greet(new Request('http://web/'), facts)).text(), 'hello tester')
const plain: (request: Request, facts: RequestFacts) => Response | Promise<Response> = greet
const anonymous: FetchHandler = (request, given) => plain(request, { ...given, peerAddress: 'you' })
const web = await serve('web', anonymous, options)
const response = await fetch(PROXY_URL, { headers: { 'x-piko-endpoint': 'web' } })
assert.equal(await response.text(), 'hello you')

// The classes are values, and a second start does no harm.
const echo = await listen('echo', options)
assert.ok(echo instanceof Listener)
assert.equal(echo.start(), echo)
const accepted = once(echo, 'connection')
echo.on('connection', (connection) => connection.pipe(connection))
const client = await dial('echo', { url: PROXY_URL })
client.write('ping')
assert.ok((await accepted)[0] instanceof Connection)
assert.equal(String(await once(client, 'data')), 'ping')
client.end().resume()

// `close` is a callback, whatever it is called with.
await once(client, 'close').then(echo.close.bind(echo))
await Promise.resolve(null).then(web.close.bind(web))
await Promise.resolve().then(web.close.bind(web))

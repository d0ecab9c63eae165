// A program for release 0.3.0. It compiles and runs unchanged with every later release.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { enroll, forward, listen, Listener, PikoError } from '../../src/sdk/index.ts'
import type {
  Enrollment,
  EnrollOptions,
  HeaderOptions,
  HttpForwardOptions,
  UrlOption,
} from '../../src/sdk/index.ts'
import { presence } from '../../src/sdk/admin/index.ts'

const { PIKO_URL = '', PROXY_URL = '', ADMIN_URL = '' } = process.env
const { FLEET_URL = '', JOIN_KEY = '', STATE_DIR = '' } = process.env

// `forward` changes headers in both directions, and checks the health of the service.
const service = createServer(({ headers }, response) => {
  response.setHeader('x-internal', 'yes')
  response.end(JSON.stringify([headers.host, headers['x-site'], headers.cookie]))
})
await once(service.listen(0, '127.0.0.1'), 'listening')
const requestHeaders: HeaderOptions = { set: { 'x-site': 'north' }, remove: ['cookie'] }
const http: HttpForwardOptions = {
  hostHeader: 'shop.internal',
  requestHeaders,
  responseHeaders: { remove: ['x-internal'] },
  health: { path: '/healthz' },
}
const url: UrlOption = new URL(PIKO_URL)
const { port } = service.address() as AddressInfo
const shop = await forward('shop', `127.0.0.1:${port}`, { ...http, url, tunnels: 1 })
assert.ok(shop instanceof Listener)
const response = await fetch(PROXY_URL, { headers: { 'x-piko-endpoint': 'shop', cookie: 'a=b' } })
assert.deepEqual(await response.json(), ['shop.internal', 'north', null])
assert.equal(response.headers.get('x-internal'), null)
assert.equal((await presence('shop', { url: ADMIN_URL }))?.state, 'online')
await shop.close({ timeoutMs: 1_000 })
service.close()

// A program needs the join key once. From then on its directory is enough.
const identity: EnrollOptions = { url: FLEET_URL, name: 'pump-1', stateDir: STATE_DIR }
assert.throws(
  () => enroll(identity),
  (error) => error instanceof PikoError && error.code === 'invalid-option',
)
const first: string = await enroll({ ...identity, joinKey: JOIN_KEY })()
assert.notEqual(first, '')
const token: Enrollment = enroll(identity)
const pump = await listen('pump-1', { url: FLEET_URL, token })
assert.ok(pump.connected)
await pump.close()

// A program for release 0.2.0. It compiles and runs unchanged with every later release.
import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import { listen, serve } from '../../src/sdk/index.ts'
import type {
  CloseOptions,
  FetchHandler,
  HandlerFacts,
  Listener,
  ServeOptions,
} from '../../src/sdk/index.ts'
import { endpoints } from '../../src/sdk/admin/index.ts'

const { PIKO_URL = '', PROXY_URL = '', ADMIN_URL = '' } = process.env
const options: ServeOptions = { url: new URL(PIKO_URL), proxyUrl: false, tunnels: 1 }
const url: string | URL | undefined = options.url
assert.ok(url instanceof URL)

// Handlers read the objects of node:http, with and without annotations.
const method: FetchHandler = (_request, { incoming, outgoing }) => {
  const fields = incoming.rawHeaders.map((field) => field.toLowerCase())
  outgoing.setHeader('x-has-host', String(fields.includes('host')))
  return new Response(incoming.method)
}
function annotated(request: Request, facts: HandlerFacts): Response | Promise<Response> {
  return method(request, facts)
}
const stored: FetchHandler = annotated
const second: FetchHandler = (request, facts) => {
  const given: Parameters<FetchHandler>[1] = facts
  const incoming: IncomingMessage = given.incoming
  assert.equal(incoming, facts.incoming)
  return annotated(request, facts)
}
const listeners: Listener[] = [
  await serve('stored', stored, options),
  await serve('second', second, options),
  await serve('inline', (_request, facts) => new Response(facts.incoming.method), options),
]
for (const { endpoint } of listeners) {
  const response = await fetch(PROXY_URL, { headers: { 'x-piko-endpoint': endpoint } })
  assert.equal(await response.text(), 'GET')
}
const online: string[] = []
for await (const { id } of endpoints({ url: new URL(ADMIN_URL) })) online.push(id)
assert.deepEqual(online.sort(), ['inline', 'second', 'stored'])

// The environment has the address, and `close` takes a limit.
const idle = await listen('idle')
assert.ok(idle.connected)
const limit: Parameters<Listener['close']>[0] = { timeoutMs: 1_000 } satisfies CloseOptions
await idle.close.bind(idle, limit)()
await idle.closed
await Promise.all(listeners.map(async (listener) => listener.close({ timeoutMs: 1_000 })))

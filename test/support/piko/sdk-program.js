// An SDK program, for tests in which a crash or freeze must not take the test runner with it.
// Arguments: the node's upstream URL, the endpoint, and a key of SERVERS. A request's query selects
// how it is handled, and /state reports what the program still holds.
import { createServer } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { listen, serve } from '../../../dist/piko-client/index.js'

const [url, endpoint, kind] = process.argv.slice(2)
const TICK_MS = 50
const PIECE = new Uint8Array(16 * 1024)

/** The number of response bodies that have neither ended nor been cancelled. */
let openBodies = 0

/** Reads all, half or none of the request body, and then returns the response body. */
async function handle(query, body) {
  process.stdout.write(`received ${query.get('id')}\n`)
  await sleep(TICK_MS)
  let remainingBytes = { all: Infinity, half: query.get('size') / 2 }[query.get('read')]
  if (remainingBytes !== undefined) {
    for await (const { length } of body ?? []) if ((remainingBytes -= length) <= 0) break
  }
  return generate(query.get('answer'), Number(query.get('ticks') ?? Infinity))
}

async function* generate(answer, ticks) {
  openBodies += 1
  try {
    for (let tick = 0; tick < (answer === 'brief' ? 0 : ticks); tick++) {
      if (answer === 'timer') await sleep(TICK_MS)
      yield PIECE
    }
    yield Buffer.from('end')
  } finally {
    openBodies -= 1
  }
}

const getState = () => JSON.stringify({ connections: listener.connectionCount - 1, openBodies })

async function onFetch(request) {
  const { pathname, searchParams } = new URL(request.url)
  if (pathname === '/state') return new Response(getState())
  return new Response(ReadableStream.from(await handle(searchParams, request.body)))
}

async function onRequest(request, response) {
  const { pathname, searchParams } = new URL(request.url, url)
  if (pathname === '/state') {
    response.end(getState())
    return
  }
  const closed = new Promise((resolve) => (response.stream ?? response).once('close', resolve))
  const body = request.iterator({ destroyOnReturn: false })
  const chunks = await handle(searchParams, body).catch(() => [])
  const source = Readable.from(chunks, { highWaterMark: 1 })
  response.flushHeaders()
  source.pipe(response.on('error', () => {}))
  await closed
  source.destroy()
}

const listenWith = async (server) =>
  (await listen(endpoint, { url })).serve(
    server.on('request', (...args) => void onRequest(...args)),
  )

const SERVERS = {
  serve: () => serve(endpoint, onFetch, { url, onError: () => {} }),
  'node:http': () => listenWith(createServer()),
  'node:http2': () => listenWith(createHttp2Server()),
}
const listener = await SERVERS[kind]()
process.stdout.write('ready\n')

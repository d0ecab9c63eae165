import { expect, onTestFinished, test } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { adminPage, waitForEndpoint, metricOf, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { dialPort, startAgent, startServer } from '../../support/piko/piko.ts'
import { LAST_MESSAGES, REFUSED_ANYWHERE, TO } from '../../support/http/refused-requests.ts'
import type { LastMessage } from '../../support/http/refused-requests.ts'
import { dial } from '../../support/http/wire.ts'
import { repetitions } from '../../support/runner/repetitions.ts'

/**
 * Nothing behind a refused request, or behind a response that closes its connection, is carried
 * out. Each cell of the table is tried `PIKO_REPETITIONS` times.
 */
const REPETITIONS = repetitions(2)
const AT_ONCE = 8

const FRONT = `GET /front HTTP/1.1\r\n${TO}\r\n`
const BEHIND = `GET /behind HTTP/1.1\r\n${TO}\r\n`

/** Where the refused message stands in the one write of its connection. */
const POSITIONS = {
  alone: { front: '', behind: '' },
  'first of two': { front: '', behind: BEHIND },
  'second of two, with a third': { front: FRONT, behind: BEHIND },
} as const

/** Answers everything with its path, or with 401 in the place of a 100. */
async function startService() {
  const counts = { front: 0, behind: 0 }
  const service = await HttpService.start((request, response) => {
    if (request.url === '/front') counts.front += 1
    if (request.url === '/behind') counts.behind += 1
    request.resume()
    response.end(`path ${request.url}`)
  })
  service.server.on('checkContinue', (_request, response) => {
    response.writeHead(401, { 'content-length': 0 })
    response.end()
  })
  service.server.on('upgrade', (_request, socket) => {
    socket.end('HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n')
  })
  onTestFinished(async () => service.close())
  return { service, counts }
}

/** What one connection saw of it. */
async function responsesTo(port: HostPort, bytes: string): Promise<string> {
  const client = await dial(port)
  client.send(bytes)
  const text = await client.rest()
  client.socket.destroy()
  return `${statusesOf(text).join(' ')}${text.includes('path /front') ? ', front whole' : ''}`
}

async function tryCell(
  port: HostPort,
  last: LastMessage,
  { front, behind }: { front: string; behind: string },
) {
  const seen = new Map<string, number>()
  let left = REPETITIONS
  const worker = async (): Promise<void> => {
    while (left-- > 0) {
      const responses = await responsesTo(port, front + last.bytes + behind)
      seen.set(responses, (seen.get(responses) ?? 0) + 1)
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, worker))
  return Object.fromEntries(seen)
}

async function tryTable(proxy: HostPort, counts: { front: number; behind: number }) {
  const wrong: unknown[] = []
  for (const last of LAST_MESSAGES) {
    for (const [position, around] of Object.entries(POSITIONS)) {
      counts.front = 0
      counts.behind = 0
      const seen = await tryCell(proxy, last, around)
      // What was let through before has reached the service when this has.
      await send(proxy, { path: '/after' })
      const isBehindFront = around.front !== ''
      const right = isBehindFront ? `200 ${last.status}, front whole` : String(last.status)
      const isRight =
        counts.behind === 0 &&
        seen[right] === REPETITIONS &&
        counts.front === (isBehindFront ? REPETITIONS : 0)
      if (!isRight) wrong.push({ message: last.name, position, ...counts, seen })
    }
  }
  return wrong
}

async function startPlaces() {
  const { service, counts } = await startService()
  const [own, other] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  await startAgent(own.addresses.upstream, service)
  await waitForEndpoint(other, own.id)
  return { counts, own: own.addresses.proxy, relayed: other.addresses.proxy }
}

const LONG = { timeout: 120_000 + REPETITIONS * 2_000 }

test(
  'requests pipelined after a rejected or connection-closing one are dropped',
  LONG,
  async () => {
    const { counts, own } = await startPlaces()
    expect(await tryTable(own, counts)).toEqual([])
  },
)

test(
  'through a relay, requests pipelined after a rejected or connection-closing request are dropped',
  LONG,
  async () => {
    const { counts, relayed } = await startPlaces()
    expect(await tryTable(relayed, counts)).toEqual([])
  },
)

const statusesOf = (text: string) =>
  [...text.matchAll(/HTTP\/1\.1 (\d{3}) /g)].map(([, status]) => Number(status))

const HANDSHAKE =
  'Host: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
  'Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n'
const REGISTER = `GET /piko/v1/upstream/behind HTTP/1.1\r\n${HANDSHAKE}\r\n`

const REFUSED_HANDSHAKES: readonly LastMessage[] = [
  ...REFUSED_ANYWHERE,
  {
    name: 'a plain request',
    bytes: 'GET /piko/v1/upstream/e HTTP/1.1\r\nHost: h\r\n\r\n',
    status: 426,
  },
  {
    name: 'a handshake with a body',
    bytes: `GET /piko/v1/upstream/e HTTP/1.1\r\n${HANDSHAKE}Content-Length: 2\r\n\r\nhi`,
    status: 426,
  },
  { name: 'another path', bytes: `GET /other HTTP/1.1\r\n${HANDSHAKE}\r\n`, status: 404 },
  {
    name: 'a non-WebSocket upgrade',
    bytes: `GET /piko/v1/upstream/e HTTP/1.1\r\n${TO}Connection: upgrade\r\nUpgrade: x\r\n\r\n`,
    status: 400,
  },
]

test(
  'upstream port: a handshake pipelined after a rejected request registers no listener',
  LONG,
  async () => {
    const node = await startServer()
    for (const last of REFUSED_HANDSHAKES) {
      const seen = await tryCell(node.addresses.upstream, last, { front: '', behind: REGISTER })
      expect([last.name, seen]).toEqual([last.name, { [last.status]: REPETITIONS }])
    }
    const last = await dialPort(node.addresses.upstream)
    last.send(REGISTER.replace('behind', 'last'))
    await node.log.logged('upstream connected')
    expect(JSON.stringify(node.log.everything())).not.toContain('behind')
  },
)

test(
  'admin port: a rejection is sent after the earlier pipelined responses, and nothing follows it',
  LONG,
  async () => {
    const node = await startServer()
    const page = 'GET /metrics HTTP/1.1\r\nHost: h\r\n\r\n'
    for (const last of REFUSED_ANYWHERE) {
      const seen = await tryCell(node.addresses.admin, last, { front: page, behind: page })
      expect([last.name, seen]).toEqual([last.name, { [`200 ${last.status}`]: REPETITIONS }])
    }
  },
)

test('the proxy, upstream and admin ports reject an invalid request with the same error body', async () => {
  const { proxy, upstream, admin } = (await startServer()).addresses
  await startAgent(upstream, (await startService()).service)
  for (const { name, bytes } of REFUSED_ANYWHERE) {
    const bodies = new Set<string>()
    for (const port of [proxy, upstream, admin]) {
      const wire = await dialPort(port)
      wire.send(bytes)
      bodies.add((await wire.message()).body.toString())
    }
    expect([name, ...bodies]).toEqual([name, expect.stringContaining('"error"')])
  }
})

test.each(['/metrics', '/status/cluster/nodes', '/metrics?forward=n1'])(
  'admin port: a request for %s with a malformed body gets at most one response, and the ' +
    'port keeps serving',
  async (path) => {
    const node = await startServer(['--cluster.node-id', 'n1'])
    const head = `GET ${path} HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n`
    for (let i = 0; i < repetitions(8); i++) {
      const wire = await dialPort(node.addresses.admin)
      wire.send(head)
      // At one moment or another of what is made of the request.
      for (let turns = 0; turns < i; turns++) await new Promise((resolve) => setImmediate(resolve))
      wire.send('x\r\n')
      expect(statusesOf(await wire.rest()).length).toBeLessThanOrEqual(1)
    }
    expect((await adminPage(node, '/metrics')).status).toBe(200)
  },
)

const NAMED_CAUSES = [
  ['invalid request line', `GET  / HTTP/1.1\r\n${TO}\r\n`],
  ['invalid http version', `GET / HTTP/9.9\r\n${TO}\r\n`],
  ['invalid header field', `GET / HTTP/1.1\r\n${TO}na me: x\r\n\r\n`],
  ['invalid content-length', `POST / HTTP/1.1\r\n${TO}Content-Length: x\r\n\r\n`],
  ['more than one host', `GET / HTTP/1.1\r\n${TO}Host: b.example\r\n\r\n`],
  ['unsupported transfer-encoding', `POST / HTTP/1.1\r\n${TO}Transfer-Encoding: gzip\r\n\r\n`],
] as const

test("a rejected request's cause is sent to the client, counted in a metric and logged once", async () => {
  const node = await startServer()
  for (const [error, bytes] of NAMED_CAUSES) {
    for (let i = 0; i < 2; i++) {
      const client = await dialPort(node.addresses.proxy)
      client.send(bytes)
      const { status, body } = await client.message()
      expect([status, JSON.parse(body.toString())]).toEqual([400, { error }])
    }
    const metric = `piko_proxy_refused_requests_total{reason="${error}"}`
    expect([error, await metricOf(node, metric)]).toEqual([error, 2])
  }
  // One line for each cause, though each came twice.
  expect(node.log.fieldsOf('request refused')).toEqual(
    NAMED_CAUSES.map(([reason]) => ({ reason, 'client-ip': '127.0.0.1', total: 1 })),
  )
})

test('a client that disconnects in the middle of its headers is not counted as a rejected request', async () => {
  const node = await startServer()
  const client = await dialPort(node.addresses.proxy)
  client.send('GET / HTTP/1.1\r\nHo')
  client.finish()
  await client.ending()
  expect((await adminPage(node, '/metrics')).text).not.toContain('refused_requests_total{')
})

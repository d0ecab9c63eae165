import { describe, expect, onTestFinished, test } from 'vitest'
import { walkLeaves } from '#io/config/schema/section.ts'
import { LIMITS } from '#server/ingress/limits/exceeded-limits.ts'
import { serverConfig } from '#server/settings.ts'
import { encodeRaw, OP } from '../../conformance/raw-frame.ts'
import { metricOf } from '../../support/piko/cluster.ts'
import { dialPort, ENDPOINT, pikoWithRawService, startServer } from '../../support/piko/piko.ts'
import type { RunningServer } from '../../support/piko/piko.ts'
import { PLACEMENTS, tcpPiko } from '../../support/piko/tcp.ts'
import type { Wire } from '../../support/http/wire.ts'

/** What happens beyond each limit: a clear answer or an end, a metric, and nothing else. */

const exceeded = async (node: RunningServer, limit: string): Promise<number> =>
  metricOf(node, `piko_limits_exceeded_total{limit="${limit}"}`)

const GET = `GET / HTTP/1.1\r\nHost: h\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const UPGRADE =
  'Host: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
  'Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n'
const TUNNEL = `GET /piko/v1/upstream/${ENDPOINT} HTTP/1.1\r\n${UPGRADE}`
/** The untrusted clients in these tests connect from the loopback address. */
const NOBODY_EXEMPT = (port: string) => [`--${port}.limits.exempt`, '192.0.2.1']

test('every limit in the metrics is either a setting or a known fixed limit', () => {
  const leaves = [...walkLeaves(serverConfig)]
  const settings = new Set(leaves.map(({ path }) => path.join('.')))
  const fixed = LIMITS.filter((limit) => !settings.has(limit))
  expect(fixed).toEqual([
    'memory',
    'agent_memory',
    'overload',
    'agent_overload',
    'open_files',
    'flood',
    'bad_tokens',
    'unsent_bytes',
    'dials',
    'downloads',
    'requests_per_address',
    'costly_heads',
    'resumes',
    'dns_queries',
    'dns_connections',
  ])
})

test.each(['proxy', 'upstream', 'admin'] as const)(
  'the %s port answers 429 and closes when one IP exceeds max_connections_per_address',
  async (port) => {
    const limit = [`--${port}.limits.max-connections-per-address`, '2']
    const node = await startServer([...NOBODY_EXEMPT(port), ...limit])
    const first = await dialPort(node.addresses[port])
    const second = await dialPort(node.addresses[port])
    const third = await dialPort(node.addresses[port])
    expect(await third.rest()).toMatch(/^HTTP\/1\.1 429 .*too many connections from this addr/s)
    // The others are served.
    const answered = port === 'proxy' ? 'HTTP/1.1 400' : 'HTTP/1.1 404'
    for (const wire of [first, second]) {
      wire.send('GET /nothing HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n')
      expect(await wire.rest()).toContain(answered)
    }
    if (port === 'admin') return
    expect(await exceeded(node, `${port}.limits.max_connections_per_address`)).toBe(1)
  },
)

test('exempt clients and trusted proxies are not subject to max_connections_per_address', async () => {
  const one = ['--proxy.limits.max-connections-per-address', '1']
  const trusted = ['--proxy.trusted-proxies', '127.0.0.1', ...NOBODY_EXEMPT('proxy')]
  for (const flags of [one, [...one, ...trusted]]) {
    const node = await startServer(flags)
    for (let i = 0; i < 3; i++) {
      const wire = await dialPort(node.addresses.proxy)
      wire.send('GET / HTTP/1.1\r\nHost: h\r\n\r\n')
      expect(await wire.until('\r\n')).toBe('HTTP/1.1 400 Bad Request\r\n')
    }
  }
})

test('a connection beyond max_connections is closed without a response', async () => {
  const node = await startServer(['--proxy.limits.max-connections', '1'])
  const first = await dialPort(node.addresses.proxy)
  const second = await dialPort(node.addresses.proxy)
  expect(await second.rest()).toBe('')
  first.send('GET / HTTP/1.1\r\nHost: h\r\n\r\n')
  expect(await first.until('\r\n')).toBe('HTTP/1.1 400 Bad Request\r\n')
  expect(await exceeded(node, 'proxy.limits.max_connections')).toBe(1)
})

test('slow headers get a 408, and oversized or too many headers get a 431', async () => {
  const node = await startServer([
    '--proxy.http.read-header-timeout=500ms',
    '--proxy.http.max-header-bytes=2KiB',
    '--proxy.http.max-headers=5',
  ])
  const refused = async (text: string): Promise<string> => {
    const wire = await dialPort(node.addresses.proxy)
    wire.send(text)
    return (await wire.rest()).split('\r\n')[0] as string
  }
  expect(await refused('GET / HTTP/1.1\r\nHost: ')).toContain(' 408 ')
  expect(await refused(`${GET}X: ${'x'.repeat(3_000)}\r\n\r\n`)).toContain(' 431 ')
  expect(await refused(`${GET}${'X: x\r\n'.repeat(4)}\r\n`)).toContain(' 431 ')
  const limits = ['read_header_timeout', 'max_header_bytes', 'max_headers']
  const counts = limits.map(async (name) => exceeded(node, `proxy.http.${name}`))
  expect(await Promise.all(counts)).toEqual([1, 1, 1])
})

test("a stalled request body gets a 408, and the service's connection is closed", async () => {
  const { piko, service } = await pikoWithRawService({
    serverFlags: ['--proxy.http.read-timeout', '1s'],
  })
  const client = await piko.dial()
  client.send(`${GET.replace('GET', 'POST')}Content-Length: 10\r\n\r\nhalf`)
  const connection = await service.connection()
  await connection.until('half')
  const answer = await client.message()
  expect([answer.status, answer.body.toString()]).toEqual([408, '{"error":"request timeout"}'])
  await connection.ending()
  expect(await exceeded(piko.node, 'proxy.http.read_timeout')).toBe(1)
})

test('the read timeout does not fire when a body stalls because the service is not reading', async () => {
  const { piko, service } = await pikoWithRawService({
    serverFlags: ['--proxy.http.read-timeout', '1s', '--proxy.timeout', '4s'],
  })
  const client = await piko.dial()
  client.send(`${GET.replace('GET', 'POST')}Content-Length: 100000000\r\n\r\n`)
  const connection = await service.connection()
  connection.socket.pause()
  client.send(Buffer.alloc(30_000_000))
  expect((await client.message()).status).toBe(504)
  expect(await exceeded(piko.node, 'proxy.http.read_timeout')).toBe(0)
})

test("the write timeout disconnects a client that does not read its response, and closes the service's connection", async () => {
  const { piko, service } = await pikoWithRawService({
    serverFlags: ['--proxy.http.write-timeout', '1s'],
  })
  const client = await piko.dial()
  client.send(`${GET}\r\n`)
  const connection = await service.connection()
  await connection.until('\r\n\r\n')
  client.socket.pause()
  connection.send('HTTP/1.1 200 OK\r\nContent-Length: 100000000\r\n\r\n')
  connection.send(Buffer.alloc(30_000_000))
  await connection.ending()
  expect(await exceeded(piko.node, 'proxy.http.write_timeout')).toBe(1)
})

test('a tunnel beyond max_tunnels gets 503, and one beyond max_tunnels_per_address gets 429', async () => {
  for (const [flag, status] of [
    ['max-tunnels', 503],
    ['max-tunnels-per-address', 429],
  ] as const) {
    const limit = `--upstream.limits.${flag}`
    const node = await startServer([...NOBODY_EXEMPT('upstream'), limit, '1'])
    const first = await dialPort(node.addresses.upstream)
    first.send(TUNNEL)
    await first.until('\r\n\r\n')
    const second = await dialPort(node.addresses.upstream)
    second.send(TUNNEL)
    expect((await second.message()).status).toBe(status)
    first.reset()
    await node.log.logged('upstream disconnected')
    const third = await dialPort(node.addresses.upstream)
    third.send(TUNNEL)
    expect(await third.until('\r\n')).toContain(' 101 ')
    expect(await exceeded(node, `upstream.limits.${flag.replaceAll('-', '_')}`)).toBe(1)
  }
})

test('a client that does not finish the tunnel handshake in time gets a 408', async () => {
  const node = await startServer(['--upstream.limits.handshake-timeout', '200ms'])
  const wire = await dialPort(node.addresses.upstream)
  wire.send('GET /piko')
  expect((await wire.message()).status).toBe(408)
  expect(await exceeded(node, 'upstream.limits.handshake_timeout')).toBe(1)
})

/** A listener that the test plays by hand. */
async function listener(flags: readonly string[]): Promise<{ node: RunningServer; wire: Wire }> {
  const node = await startServer(flags)
  const wire = await dialPort(node.addresses.upstream)
  wire.send(TUNNEL)
  await wire.until('\r\n\r\n')
  await node.log.logged('upstream connected')
  return { node, wire }
}

const message = (payload: Uint8Array): Uint8Array =>
  encodeRaw({ opcode: OP.binary, payload, mask: [1, 2, 3, 4] })

test('an oversized WebSocket message closes its tunnel with code 1009', async () => {
  const { node, wire } = await listener(['--upstream.limits.max-message-bytes', '600KiB'])
  // The node begins with a ping.
  await wire.bytes(14)
  wire.send(message(Buffer.alloc(600 * 1024 + 1)))
  const close = Buffer.from(await wire.rest(), 'latin1')
  expect([close[0], close.readUInt16BE(2)]).toEqual([0x88, 1009])
  await node.log.logged('upstream disconnected')
  expect(await exceeded(node, 'upstream.limits.max_message_bytes')).toBe(1)
})

test('a flood of yamux pings closes the tunnel', async () => {
  const { node, wire } = await listener([])
  const ping = Buffer.from('000200010000000000000001', 'hex')
  wire.send(message(Buffer.concat(Array.from({ length: 3_000 }, () => ping))))
  await node.log.logged('upstream disconnected')
  expect(await exceeded(node, 'flood')).toBe(1)
})

test('a client that floods its tunnel is temporarily banned from the upstream port, but not the proxy port', async () => {
  const { node, wire } = await listener([...NOBODY_EXEMPT('upstream')])
  const shortRead = message(Uint8Array.of(0))
  wire.send(Buffer.concat(Array.from({ length: 20_100 }, () => shortRead)))
  await node.log.logged('upstream disconnected')
  const again = await dialPort(node.addresses.upstream)
  again.send('GET /piko/v1/upstream/e HTTP/1.1\r\n\r\n')
  await expect.poll(async () => exceeded(node, 'upstream.limits.flood_ban')).toBe(1)
  expect(await exceeded(node, 'flood')).toBe(1)
  // Clients on the other port may share the address.
  const client = await dialPort(node.addresses.proxy)
  client.send(`${GET}\r\n`)
  expect((await client.message()).status).toBe(502)
  // The client received nothing, not even a refusal.
  await node.stop()
  expect(await again.rest()).toBe('')
})

test.each(['proxy', 'upstream'] as const)(
  'a client that floods the %s port with malformed requests is temporarily banned',
  async (port) => {
    const node = await startServer(NOBODY_EXEMPT(port))
    const attackers: Wire[] = []
    const first = await dialPort(node.addresses[port])
    first.send('no HTTP\r\n\r\n')
    expect((await first.message()).status).toBe(400)
    // As many within a second as make a flood, on machines of any speed.
    while ((await exceeded(node, `${port}.limits.flood_ban`)) === 0) {
      const wires = Array.from({ length: 30 }, async () => dialPort(node.addresses[port]))
      attackers.push(...(await Promise.all(wires)))
      for (const wire of attackers.slice(-wires.length)) wire.send('no HTTP\r\n\r\n')
    }
    await node.stop()
    const answers = await Promise.all(attackers.map(async (wire) => wire.rest()))
    expect(new Set(answers.map((answer) => answer.slice(0, 12)))).toEqual(
      new Set(['HTTP/1.1 400', '']),
    )
  },
)

test.each(['proxy', 'upstream'] as const)(
  'a client that sends endless headers to the %s port is temporarily banned',
  async (port) => {
    const node = await startServer(NOBODY_EXEMPT(port))
    const endless = await dialPort(node.addresses[port])
    endless.send('GET / HTTP/1.1\r\nHost: a.b\r\n')
    const field = `X-More: ${'x'.repeat(1_000)}\r\n`
    const isBanned = async () => {
      endless.send(field.repeat(50))
      const wire = await dialPort(node.addresses[port])
      wire.send('GET / HTTP/1.1\r\nHost: a.b\r\n\r\n')
      return exceeded(node, `${port}.limits.flood_ban`)
    }
    await expect.poll(isBanned).toBeGreaterThan(0)
  },
)

/** Frames of a WebSocket that carry nothing; `first` is sent once, before them. */
const EMPTY = Buffer.of()
const CHEAP_FRAMES = [
  { name: 'empty messages', frame: { opcode: OP.binary, payload: EMPTY } },
  { name: 'pings', frame: { opcode: OP.ping, payload: EMPTY } },
  { name: 'pongs', frame: { opcode: OP.pong, payload: EMPTY } },
  { name: 'long pongs', frame: { opcode: OP.pong, payload: Buffer.alloc(125) } },
  {
    name: 'empty continuations',
    first: { opcode: OP.binary, payload: Buffer.of(0), fin: false },
    frame: { opcode: OP.continuation, payload: EMPTY, fin: false },
  },
] as const

/** As many of them as are a flood on a machine of any speed. */
function floodOf({ frame, ...more }: (typeof CHEAP_FRAMES)[number]): Uint8Array {
  const [one, first] = [frame, 'first' in more ? more.first : undefined].map((raw) =>
    raw === undefined ? EMPTY : encodeRaw({ ...raw, mask: [1, 2, 3, 4] }),
  ) as [Uint8Array, Uint8Array]
  return Buffer.concat([first, ...Array.from({ length: 30_000 }, () => one)])
}

test.each(CHEAP_FRAMES)(
  'a flood of WebSocket $name closes the tunnel and bans the client',
  async (cheap) => {
    const { node, wire } = await listener(NOBODY_EXEMPT('upstream'))
    wire.send(floodOf(cheap))
    const { reason } = await node.log.entry('upstream disconnected', () => true)
    expect(reason).toBe('flood')
    expect(await exceeded(node, 'flood')).toBe(1)
    await dialPort(node.addresses.upstream)
    await expect.poll(async () => exceeded(node, 'upstream.limits.flood_ban')).toBe(1)
  },
)

describe.each(PLACEMENTS)('TCP route with client and upstream on %s', (placement) => {
  test.each(CHEAP_FRAMES)(
    'a flood of WebSocket $name closes the TCP connection and bans the client',
    async (cheap) => {
      const { edge, service } = await tcpPiko(placement, [], NOBODY_EXEMPT('proxy'))
      const client = await dialPort(edge.addresses.proxy)
      client.send(`GET /_piko/v1/tcp/${ENDPOINT} HTTP/1.1\r\n${UPGRADE}`)
      expect((await client.head()).start).toContain(' 101 ')
      const connection = await service.connection()
      client.send(floodOf(cheap))
      await Promise.all([client.ending(), connection.ending()])
      expect(await exceeded(edge, 'flood')).toBe(1)
      await dialPort(edge.addresses.proxy)
      await expect.poll(async () => exceeded(edge, 'proxy.limits.flood_ban')).toBe(1)
    },
  )
})

test('a request gets 502 when the only tunnel is at max_streams_per_tunnel', async () => {
  const { piko, service } = await pikoWithRawService({
    serverFlags: ['--upstream.limits.max-streams-per-tunnel', '1'],
  })
  const first = await piko.dial()
  first.send(`${GET}\r\n`)
  const connection = await service.connection()
  await connection.head()
  const second = await piko.dial()
  second.send(`${GET}\r\n`)
  expect((await second.message()).status).toBe(502)
  connection.send('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok')
  expect((await first.message()).body.toString()).toBe('ok')
  const limit = 'upstream.limits.max_streams_per_tunnel'
  expect(await exceeded(piko.node, limit)).toBeGreaterThanOrEqual(1)
})

test('at max_buffered_bytes, unread responses are aborted while other responses continue', async () => {
  const { piko, service } = await pikoWithRawService({
    serverFlags: ['--limits.max-buffered-bytes', '1MiB'],
  })
  const open = async () => {
    const client = await piko.dial()
    client.send(`${GET}\r\n`)
    const connection = await service.connection()
    await connection.head()
    return { client, connection }
  }
  const flowing = await open()
  flowing.connection.send('HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n')
  await flowing.client.head()
  const greedy: Awaited<ReturnType<typeof open>>[] = []
  // Even the smallest window leaves over 16 KiB buffered for each stalled response.
  while (greedy.length < 66) greedy.push(await open())
  const bytes = Buffer.alloc(16 * 1024 * 1024)
  for (const { client, connection } of greedy) {
    client.socket.pause()
    // A response that declared its length could be refused instead.
    connection.send('HTTP/1.1 200 OK\r\n\r\n')
    connection.send(bytes)
  }
  onTestFinished(() => greedy.forEach(({ connection }) => connection.socket.destroy()))
  await piko.node.log.entry('limit exceeded', ({ limit }) => limit === 'limits.max_buffered_bytes')
  flowing.connection.send(Buffer.alloc(100, 'x'))
  expect(await flowing.client.bytes(100)).toHaveLength(100)
  expect(await metricOf(piko.node, 'piko_buffered_bytes')).toBeLessThanOrEqual(1024 * 1024)
})

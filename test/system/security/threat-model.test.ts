import { createHmac } from 'node:crypto'
import { connect } from 'node:net'
import { expect, test } from 'vitest'
import { encodeRaw, OP } from '../../conformance/raw-frame.ts'
import { adminPage, freeAddress, startCluster, startMember } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { countStrikesInOneWindow } from '../../support/piko/count-strikes-in-one-window.ts'
import { NtlmService, ntlmMessage } from '../../support/auth/ntlm-service.ts'
import { beginServer, dialPort, ENDPOINT, pikoWithRawService } from '../../support/piko/piko.ts'
import { startAgent, startServer } from '../../support/piko/piko.ts'
import type { RunningServer } from '../../support/piko/piko.ts'
import { skipWithout } from '../../support/runner/skip-without.ts'
import { tcpPiko } from '../../support/piko/tcp.ts'

/** The promises of SECURITY.md's threat model that no other file tests. */

const SECRET = 'a secret of sixty-four characters or so, which only this test knows'
const AUTH = (port: string) => [`--${port}.auth.hmac-secret-key=${SECRET}`]

function token(endpoints: readonly string[]): string {
  const encode = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const signed = `${encode({ alg: 'HS256' })}.${encode({ piko: { endpoints } })}`
  return `${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}`
}

const GET = (fields = '') =>
  `GET / HTTP/1.1\r\nHost: h\r\nx-piko-endpoint: ${ENDPOINT}\r\n${fields}\r\n`
const LOGIN = (type: 1 | 3) => `Authorization: NTLM ${ntlmMessage(type, 'alice')}\r\n`
const REGISTER = (fields = '') =>
  `GET /piko/v1/upstream/${ENDPOINT} HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\n` +
  'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
  `Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n${fields}\r\n`
const BEARER = (endpoint: string) => `Authorization: Bearer ${token([endpoint])}\r\n`

/** The status and the JSON error, if there is one, of the answer to some bytes. */
async function answerTo(
  node: RunningServer,
  port: 'proxy' | 'upstream' | 'admin',
  bytes: string,
): Promise<string> {
  const wire = await dialPort(node.addresses[port])
  wire.send(bytes)
  const { status, body } = await wire.message({ bodiless: false })
  const { error = '' } =
    status > 400 ? (JSON.parse(body.toString() || '{}') as { error?: string }) : {}
  return `${status} ${error}`.trim()
}

test('Without `proxy.auth` clients reach any endpoint; with it, only those that their token permits', async () => {
  const open = await startServer()
  expect(await answerTo(open, 'proxy', GET())).toBe('502 no available upstreams')
  const node = await startServer(AUTH('proxy'))
  expect(await answerTo(node, 'proxy', GET())).toBe('401 missing authorization')
  expect(await answerTo(node, 'proxy', GET(BEARER('other')))).toBe('401 endpoint not permitted')
  expect(await answerTo(node, 'proxy', GET(BEARER(ENDPOINT)))).toBe('502 no available upstreams')
})

test('A client cannot spoof forwarding headers to a service, and its Piko token is not forwarded', async () => {
  const { piko, service } = await pikoWithRawService({ serverFlags: AUTH('proxy') })
  const client = await piko.dial()
  client.send(
    GET(
      `x-piko-authorization: Bearer ${token([])}\r\nx-piko-forward: true\r\n` +
        'X-Forwarded-Host: admin.internal\r\nX-Forwarded-Proto: https\r\n' +
        'X-Forwarded-For: 10.0.0.1\r\nConnection: x-forwarded-for\r\n' +
        'X-Real-IP: 10.0.0.1\r\nX_Forwarded_For: 10.0.0.1\r\nForwarded: for=10.0.0.1\r\n' +
        `Authorization: Bearer ${token([])}\r\n`,
    ),
  )
  const { lines } = await (await service.connection()).head()
  const text = lines.join('\n').toLowerCase()
  expect(text).not.toMatch(/x-piko-authorization|x-piko-forward|admin\.internal|https/)
  expect(text).not.toMatch(/10\.0\.0\.1|bearer/)
  expect(text).toContain(`x-forwarded-host: ${ENDPOINT}`)
  expect(text).toMatch(/x-forwarded-for: .*127\.0\.0\.1$/m)
})

test("No client inherits another client's NTLM or Negotiate login", async () => {
  const service = await NtlmService.start()
  const node = await startServer()
  await startAgent(node.addresses.upstream, service)
  const victim = await dialPort(node.addresses.proxy)
  const said: string[] = []
  for (const fields of ['', LOGIN(1), LOGIN(3), '']) {
    victim.send(GET(fields))
    said.push((await victim.message()).body.toString())
  }
  expect(said).toEqual(['', '', 'user=alice', 'user=alice'])
  for (let i = 0; i < 8; i++) expect(await answerTo(node, 'proxy', GET())).toBe('401')
})

test('A client that sends its headers slowly, sends nothing or sends endless headers is disconnected', async () => {
  const node = await startServer(['--proxy.http.read-header-timeout', '300ms'])
  for (const [bytes, answer] of [
    ['', ''],
    ['GET / HTTP/1.1\r\nHost: h', 'HTTP/1.1 408'],
    [`GET / HTTP/1.1\r\nX: ${'x'.repeat(1_048_576)}`, 'HTTP/1.1 431'],
  ] as const) {
    const wire = await dialPort(node.addresses.proxy)
    wire.send(bytes)
    expect((await wire.rest()).slice(0, 12)).toContain(answer)
  }
})

test("Invalid tokens do not lock out valid clients, and a flood of them bans the sender's IP", async () => {
  skipWithout('loopback range')
  const node = await startServer([...AUTH('proxy'), '--proxy.limits.exempt=192.0.2.1'])
  countStrikesInOneWindow()
  const attacker = connect({
    host: '127.0.0.1',
    port: node.addresses.proxy.port,
    localAddress: '127.0.0.2',
  })
  attacker.on('error', () => {}).resume()
  const ended = new Promise((resolve) => attacker.once('close', resolve))
  const bad = (i: number) => `${BEARER(`e${i}`).trimEnd().slice(0, -4)}AAAA\r\n`
  const flood = Array.from({ length: 2_000 }, (_, i) => GET(bad(i)))
  attacker.write(flood.join(''))
  expect(await answerTo(node, 'proxy', GET(BEARER(ENDPOINT)))).toBe('502 no available upstreams')
  await ended
  await node.log.entry('limit exceeded', ({ limit }) => limit === 'bad_tokens')
})

test('A TCP client that floods the node with empty WebSocket frames is disconnected', async () => {
  const { edge, service } = await tcpPiko('one node')
  const client = await dialPort(edge.addresses.proxy)
  client.send(REGISTER().replace('/piko/v1/upstream/', '/_piko/v1/tcp/'))
  expect((await client.head()).start).toContain(' 101 ')
  const connection = await service.connection()
  const pong = encodeRaw({ opcode: OP.pong, payload: Buffer.of(), mask: [1, 2, 3, 4] })
  client.send(Buffer.concat(Array.from({ length: 10_000 }, () => pong)))
  await Promise.all([client.ending(), connection.ending()])
})

test('A cross-origin web page cannot open a TCP connection through the proxy port', async () => {
  const node = await startServer()
  const path = `/_piko/v1/tcp/${ENDPOINT}`
  const ask = (origin: string) => REGISTER(`Origin: ${origin}\r\n`).replace(/(?<=^GET )\S+/, path)
  expect(await answerTo(node, 'proxy', ask('https://evil.example'))).toMatch(
    /^403 .*allowed_origins/,
  )
  expect(await answerTo(node, 'proxy', ask('http://h'))).toBe('502 no available upstreams')
})

test('Without `upstream.auth` agents can serve any endpoint; with it, only those that their token permits', async () => {
  const registered = '101'
  const open = await startServer()
  expect(await answerTo(open, 'upstream', REGISTER())).toBe(registered)
  const node = await startServer(AUTH('upstream'))
  expect(await answerTo(node, 'upstream', REGISTER())).toBe('401 missing authorization')
  const foreign = REGISTER(BEARER('other'))
  expect(await answerTo(node, 'upstream', foreign)).toBe('401 endpoint not permitted')
  expect(await answerTo(node, 'upstream', REGISTER(BEARER(ENDPOINT)))).toBe(registered)
})

/** A yamux frame in a WebSocket message, as an agent sends it. */
function frame(hex: string): Uint8Array {
  return encodeRaw({ opcode: OP.binary, payload: Buffer.from(hex, 'hex'), mask: [1, 2, 3, 4] })
}

test('An agent only receives requests for its own endpoint, and cannot open a stream', async () => {
  const node = await startServer()
  const agent = await dialPort(node.addresses.upstream)
  agent.send(REGISTER())
  await agent.until('\r\n\r\n')
  // The node begins with a ping.
  await agent.bytes(14)
  // A SYN of stream 1 gets an RST: agents open nothing.
  agent.send(frame('000100010000000100000000'))
  expect((await agent.bytes(14)).subarray(2).toString('hex')).toBe('000100080000000100000000')
  expect(await answerTo(node, 'proxy', GET().replace(ENDPOINT, 'others'))).toContain('502')
  expect(agent.pending).toBe('')
})

test('An agent that violates the protocol or floods loses its tunnel, without affecting other agents', async () => {
  const { piko, service } = await pikoWithRawService()
  const pings = Buffer.concat(
    Array.from({ length: 2_000 }, () => frame('000200010000000000000001')),
  )
  for (const bytes of [frame('ff'.repeat(12)), Buffer.from('no WebSocket'), pings]) {
    const attacker = await dialPort(piko.node.addresses.upstream)
    attacker.send(REGISTER().replace(ENDPOINT, 'attackers'))
    await attacker.until('\r\n\r\n')
    attacker.send(bytes)
    await attacker.ending()
  }
  const client = await piko.dial()
  client.send(GET())
  const connection = await service.connection()
  connection.send('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok')
  expect((await client.message()).status).toBe(200)
})

test('A cross-origin web page cannot register as an upstream', async () => {
  const node = await startServer()
  const ask = (origin: string) => REGISTER(`Origin: ${origin}\r\n`)
  const answer = await answerTo(node, 'upstream', ask('https://evil.example'))
  expect(answer).toMatch(/^403 .*allowed_origins/)
  expect(await answerTo(node, 'upstream', ask('http://h'))).toBe('101')
})

test('Without `admin.auth`, a web page cannot read the admin port through DNS rebinding', async () => {
  const node = await startServer()
  for (const path of ['/metrics', '/status/upstream/endpoints', '/status/gossip/nodes']) {
    const ask = (host: string) => `GET ${path} HTTP/1.1\r\nHost: ${host}\r\n\r\n`
    expect(await answerTo(node, 'admin', ask('evil.example'))).toMatch(/^403 .*admin\.hosts/)
    expect(await answerTo(node, 'admin', ask('localhost:8002'))).not.toContain('403')
  }
})

test('Without `admin.auth`, clients can read status and metrics but cannot modify them', async () => {
  const node = await startServer()
  for (const path of ['/metrics', '/status/upstream/endpoints', '/status/cluster/nodes']) {
    expect((await adminPage(node, path)).status).toBe(200)
    for (const method of ['POST', 'PUT', 'DELETE', 'PATCH']) {
      const url = `http://127.0.0.1:${node.addresses.admin.port}${path}`
      expect((await fetch(url, { method })).status).toBe(405)
    }
  }
})

test('Without `admin.auth`, only a loopback admin port accepts actions and shows live requests', async () => {
  const statuses = async ({ addresses }: RunningServer, fields = {}): Promise<number[]> => {
    const api = `http://127.0.0.1:${addresses.admin.port}/api/v1`
    const headers = { 'content-type': 'application/json', ...fields }
    const responses = await Promise.all([
      fetch(`${api}/endpoints/${ENDPOINT}/block`, { method: 'POST', headers, body: '{}' }),
      fetch(`${api}/requests`, { headers }),
      fetch(`${api}/config`, { headers }),
    ])
    await Promise.all(responses.map(async ({ body }) => body?.cancel()))
    return responses.map(({ status }) => status)
  }
  const local = await startServer()
  expect(await statuses(local)).toEqual([200, 200, 200])
  expect(await statuses(local, { 'x-forwarded-for': '192.0.2.1' })).toEqual([403, 403, 403])
  const exposed = await startServer(['--admin.bind-addr', '0.0.0.0:0'])
  expect(await statuses(exposed)).toEqual([403, 403, 403])
})

test('With `admin.auth`, a client without a token can only read liveness and readiness', async () => {
  const node = await startServer(AUTH('admin'))
  const statuses = async (paths: readonly string[]) =>
    Promise.all(paths.map(async (path) => (await adminPage(node, path)).status))
  expect(await statuses(['/health', '/ready'])).toEqual([200, 200])
  const closed = ['/metrics', '/status/cluster/nodes', '/health?forward=local', '/nothing']
  expect(await statuses(closed)).toEqual([401, 401, 401, 401])
})

test('An endpoint token cannot read from an admin port that shares its key', async () => {
  const node = await startServer([...AUTH('admin'), ...AUTH('upstream')])
  for (const path of ['/metrics', '/status/cluster/nodes', '/status/upstream/endpoints']) {
    const bytes = `GET ${path} HTTP/1.1\r\nHost: h\r\n${BEARER(ENDPOINT)}\r\n`
    const answer = await answerTo(node, 'admin', bytes)
    expect(answer).toBe('403 admin scope required: piko.admin must be read or write')
  }
})

test('`?forward=` only reaches cluster members, and forwards at most once, so it cannot loop', async () => {
  const [n1, n2] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  const local = '/status/cluster/nodes/local'
  for (const [query, status, id] of [
    ['forward=n2', 200, 'n2'],
    // The queried node responds itself, whatever else the query contains.
    ['forward=n2&forward=n1', 200, 'n2'],
    ['forward=n2&%66orward=n1', 200, 'n2'],
    ['forward=n1', 200, 'n1'],
    ['forward=n3', 404, undefined],
    ['forward=127.0.0.1:80', 404, undefined],
    [`forward=127.0.0.1:${n2.addresses.admin.port}`, 404, undefined],
  ] as const) {
    const page = await adminPage(n1, `${local}?${query}`)
    expect([query, page.status]).toEqual([query, status])
    if (id !== undefined) expect(JSON.parse(page.text)).toMatchObject({ id })
  }
})

test('Without `cluster.secret` any host can become a node and receive requests', async () => {
  const [n1, n2] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  const agent = await dialPort(n2.addresses.upstream)
  agent.send(REGISTER())
  await n1.log.logged('endpoint changed')
  const client = await dialPort(n1.addresses.proxy)
  client.send(GET())
  expect(await agent.until(ENDPOINT)).toContain('GET / HTTP/1.1')
})

test('With `cluster.secret`, a host that lacks the secret can neither join nor learn about the cluster', async () => {
  const n1 = await startMember('n1', ['--cluster.secret', SECRET])
  const { host, port } = n1.addresses.gossip
  const join = ['--cluster.join', `${host}:${port}`]
  const alone = '--cluster.abort-if-join-fails=false'
  for (const secret of [[], ['--cluster.secret', 'another'.repeat(5)]]) {
    const admin = await freeAddress()
    const adminFlag = `--admin.bind-addr=${admin.host}:${admin.port}`
    const untrustedNode = beginServer([...join, alone, adminFlag, ...secret])
    // A node without a secret starts alone if the rejection takes over a second.
    await Promise.race([
      untrustedNode.started,
      untrustedNode.log.mentions('the cluster secret differs'),
    ])
    for (const node of [n1, { addresses: { admin } }]) {
      const nodes = JSON.parse((await adminPage(node, '/status/cluster/nodes')).text) as unknown[]
      expect(nodes).toHaveLength(1)
    }
    await untrustedNode.stop()
  }
})

test('Logs contain no tokens, cookies, query strings or values of credential-like headers', async () => {
  const { piko, service } = await pikoWithRawService({ serverFlags: AUTH('proxy') })
  const own = token([])
  const client = await piko.dial()
  const secret = ['Authorization', 'Proxy-Authorization', 'Cookie', 'X-Api-Key', 'X-Vault-Token']
  const fields = secret.map((name) => `${name}: s3cret\r\n`).join('')
  client.send(
    GET(`x-piko-authorization: Bearer ${own}\r\n${fields}`).replace('/ ', '/?token=s3cret '),
  )
  const connection = await service.connection()
  await connection.head()
  connection.send('HTTP/1.1 200 OK\r\nSet-Cookie: s3cret\r\nContent-Length: 0\r\n\r\n')
  await client.message()
  for (const { log } of [piko.node, piko.agent]) {
    await log.logged('request')
    const everything = JSON.stringify(log.everything())
    expect(everything).not.toContain('s3cret')
    expect(everything).not.toContain(own)
  }
})

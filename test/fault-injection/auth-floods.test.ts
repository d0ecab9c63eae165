import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { waitForEndpoint, metricOf, startCluster } from '../support/piko/cluster.ts'
import type { ClusterMember } from '../support/piko/cluster.ts'
import { countStrikesInOneWindow } from '../support/piko/count-strikes-in-one-window.ts'
import { HttpService } from '../support/http/http-service.ts'
import { KeyServer } from '../support/auth/key-server.ts'
import { tryAccess } from '../support/auth/try-access.ts'
import type { AccessAttempt } from '../support/auth/try-access.ts'
import { dialPort, ENDPOINT, startAgent, startServer } from '../support/piko/piko.ts'
import { makeSigningKey, publicJwk, secondsFromNow, signToken } from '../support/auth/token-keys.ts'
import type { HostPort } from '#std/host-port.ts'

/** Floods of invalid tokens at every port, and their effect on other clients. */

const key = makeSigningKey('RS256')
const ATTACKER_IP = '127.0.0.2'
const OPEN_METRICS = '--admin.open-metrics=true'

/** Looks like one, and costs a signature to find out. */
function badToken(kid?: string): string {
  const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const claims = { sub: randomBytes(8).toString('hex') }
  const signature = randomBytes(256).toString('base64url')
  return `${encode({ alg: 'RS256', kid })}.${encode(claims)}.${signature}`
}

async function goodToken(): Promise<string> {
  const piko = { endpoints: ['*'], admin: 'read' }
  const claims = { exp: secondsFromNow(300), jti: crypto.randomUUID(), piko }
  return signToken(key, claims)
}

const onAllPorts = (setting: string, value: string) =>
  ['proxy', 'upstream', 'admin'].map((port) => `--${port}.auth.${setting}=${value}`)

const bearer = (token: string) => ({
  authorization: `Bearer ${token}`,
  'x-piko-endpoint': ENDPOINT,
})

/** A way in: its port, what is asked there, and the status for a good token. */
type Door = readonly [name: string, port: HostPort, asked: AccessAttempt, success: number]

async function doors(flags: readonly string[]) {
  const nodes = await startCluster(2, { flags: [...flags, OPEN_METRICS] })
  const [owner, other] = nodes as [ClusterMember, ClusterMember]
  const service = await HttpService.start((_request, response) => void response.end())
  onTestFinished(async () => service.close())
  const token = await goodToken()
  await startAgent(owner.addresses.upstream, service, { flags: ['--connect.token', token] })
  await waitForEndpoint(other, owner.id)
  const status = '/status/upstream/endpoints'
  const all: readonly Door[] = [
    ['proxy', owner.addresses.proxy, {}, 200],
    ['proxy, relayed', other.addresses.proxy, {}, 200],
    ['TCP route', owner.addresses.proxy, { path: '/_piko/v1/tcp/none', upgrade: true }, 502],
    ['upstream', owner.addresses.upstream, { path: '/piko/v1/upstream/e', upgrade: true }, 101],
    ['admin', owner.addresses.admin, { path: status }, 200],
    ['admin, forwarded', other.addresses.admin, { path: `${status}?forward=${owner.id}` }, 200],
  ]
  return all
}

interface FloodOptions {
  readonly kid?: string | undefined
  readonly from?: string
  readonly connections?: number
  /** Of every request, beside the token. */
  readonly fields?: string
}

/** Attackers on many connections, each with a bad token at any time. */
class Flood {
  /** Each way in which they were answered. */
  readonly answers = new Set<string>()
  private readonly sockets = new Set<Socket>()
  private isOver = false
  private wake: () => void = () => {}

  static async begin(port: HostPort, path = '/', more: FloodOptions = {}): Promise<Flood> {
    const { connections = 300 } = more
    const flood = new Flood()
    onTestFinished(() => flood.end())
    const come = async () => connectFrom(port, more.from)
    const pour = (socket: Socket): void => {
      const ask = () => socket.write(requestWith(badToken(more.kid), path, more.fields))
      socket.on('data', (chunk: Buffer) => {
        flood.note(chunk.toString('latin1'))
        ask()
      })
      // The upstream port closes behind each answer.
      socket.once('close', () => {
        if (!flood.isOver) come().then(pour, () => {})
      })
      flood.sockets.add(socket)
      ask()
    }
    const sockets = await Promise.all(Array.from({ length: connections }, come))
    // A node accepts one connection in each turn, and a flood makes its turns long. So the flood
    // begins when the node has answered a later connection, and therefore has accepted these.
    await tryAccess(port, {})
    sockets.forEach(pour)
    return flood
  }

  /** Resolves when they have had an answer like this. */
  async answered(answer: string): Promise<void> {
    while (!this.answers.has(answer)) {
      await new Promise<void>((resolve) => {
        this.wake = resolve
      })
    }
  }

  end(): void {
    this.isOver = true
    for (const socket of this.sockets) socket.destroy()
  }

  private note(text: string): void {
    for (const [, status] of text.matchAll(/HTTP\/1\.1 (\d{3})/g))
      this.answers.add(status as string)
    for (const [field] of text.matchAll(/Retry-After: \d+/gi)) this.answers.add(field.toLowerCase())
    this.wake()
  }
}

const FULL = ['401', '503', 'retry-after: 1']

test.each([
  ['proxy', 'bad signatures', undefined, FULL],
  ['proxy, relayed', 'bad signatures', undefined, FULL],
  ['TCP route', 'bad signatures', undefined, FULL],
  ['admin', 'bad signatures', undefined, FULL],
  ['admin, forwarded', 'bad signatures', undefined, FULL],
  // Each connection closes behind its answer, so that the queue does not fill.
  ['upstream', 'bad signatures', undefined, ['401']],
  // No signature is checked for them: the key set has just been loaded.
  ['proxy', 'unknown key ids', 'unknown', ['401']],
])(
  '%s: valid tokens are still accepted during a flood of tokens with %s',
  async (door, _, kid, strength) => {
    const server = await KeyServer.start()
    server.say(JSON.stringify({ keys: [publicJwk(key, { kid: 'known' })] }))
    const all = await doors(onAllPorts('jwks.endpoint', server.url.href))
    const [, port, asked, success] = all.find(([name]) => name === door) as Door
    // The TCP route asks for a token with an upgrade only.
    const flood = await Flood.begin(port, asked.upgrade ? '/piko/v1/upstream/e' : asked.path, {
      kid,
      connections: strength === FULL ? 300 : 50,
    })
    for (const answer of strength) await flood.answered(answer)
    const tokens = await Promise.all(Array.from({ length: 5 }, goodToken))
    const good = tokens.map(async (token) => tryAccess(port, { ...asked, fields: bearer(token) }))
    const statuses = (await Promise.all(good)).map(({ status }) => status)
    flood.end()
    expect(statuses).toEqual(tokens.map(() => success))
    // While the key set is loaded once more, its tokens fill the queue of those that wait.
    expect(FULL).toEqual(expect.arrayContaining([...flood.answers]))
  },
)

test.each(['proxy', 'upstream', 'admin'] as const)(
  'a client that floods the %s port with invalid tokens is disconnected and temporarily banned',
  async (port) => {
    const node = await startServer([
      OPEN_METRICS,
      `--${port}.limits.exempt=192.0.2.1`,
      `--${port}.auth.rsa-public-key=${key.verifier}`,
    ])
    const path = port === 'upstream' ? '/piko/v1/upstream/e' : '/status/cluster/nodes'
    const limit = async (name: string) =>
      metricOf(node, `piko_limits_exceeded_total{limit="${name}"}`)
    countStrikesInOneWindow()
    const flood = await Flood.begin(node.addresses[port], path, { connections: 30 })
    await expect.poll(async () => limit('bad_tokens')).toBeGreaterThan(0)
    // Those that were cut off come again, and are held.
    const held = async () => limit(`${port}.limits.flood_ban`)
    await expect.poll(held).toBeGreaterThan(0)
    flood.end()
    const fields = bearer(await goodToken())
    const success = { proxy: 502, upstream: 426, admin: 200 }[port]
    expect((await tryAccess(node.addresses[port], { path, fields })).status).toBe(success)
  },
)

const requestWith = (token: string, path = '/', fields = '') =>
  `GET ${path} HTTP/1.1\r\nHost: a.b\r\nx-piko-endpoint: e\r\n` +
  `Authorization: Bearer ${token}\r\n${fields}\r\n`

/** A connection whose answers are dropped; gone with the test. */
async function connectFrom({ port }: HostPort, localAddress = ATTACKER_IP): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port, localAddress })
  socket.on('error', () => {})
  socket.resume()
  onTestFinished(() => void socket.destroy())
  await once(socket, 'connect')
  return socket
}

test('repeated requests with an expired token do not count as a flood', async () => {
  const node = await startServer([
    OPEN_METRICS,
    '--proxy.limits.exempt=192.0.2.1',
    `--proxy.auth.rsa-public-key=${key.verifier}`,
  ])
  const token = await signToken(key, { exp: secondsFromNow(-1) })
  const wire = await dialPort(node.addresses.proxy)
  for (let i = 0; i < 300; i++) {
    wire.send(requestWith(token))
    expect((await wire.message()).status).toBe(401)
  }
  expect(await metricOf(node, 'piko_limits_exceeded_total{limit="bad_tokens"}')).toBe(0)
})

test("behind a trusted proxy, one client's flood of invalid tokens does not lock out other client IPs", async () => {
  const flags = [`--proxy.auth.rsa-public-key=${key.verifier}`, '--proxy.trusted-proxies=127.0.0.1']
  // A ban could come before the queue is full, and then the flood would never fill it.
  const node = await startServer([...flags, '--proxy.limits.exempt=127.0.0.1,203.0.113.9'])
  const from = (client: string, token: string) =>
    tryAccess(node.addresses.proxy, {
      fields: { ...bearer(token), 'x-forwarded-for': `192.0.2.1, ${client}` },
    })
  const flood = await Flood.begin(node.addresses.proxy, '/', {
    from: '127.0.0.1',
    fields: 'X-Forwarded-For: 192.0.2.1, 203.0.113.9\r\n',
  })
  await flood.answered('503')
  for (let i = 0; i < 5; i++) {
    expect((await from(`203.0.113.${i}`, await goodToken())).status).toBe(502)
  }
  flood.end()
})

test('unusable keys in a JWKS are skipped without a 500, and the remaining keys still verify tokens', async () => {
  const server = await KeyServer.start()
  const empty = { kty: 'oct', kid: 'empty', k: '' }
  server.say(JSON.stringify({ keys: [empty, publicJwk(key)] }))
  const forged = await signToken(makeSigningKey('HS256'), {}, 'empty')
  for (const [name, port, asked, success] of await doors(
    onAllPorts('jwks.endpoint', server.url.href),
  )) {
    const bad = await tryAccess(port, { ...asked, fields: bearer(forged) })
    const good = await tryAccess(port, { ...asked, fields: bearer(await goodToken()) })
    expect([name, bad.status, good.status]).toEqual([name, 401, success])
  }
})

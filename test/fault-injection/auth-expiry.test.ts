import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { adminPage } from '../support/piko/cluster.ts'
import { HttpService } from '../support/http/http-service.ts'
import { send } from '../support/http/http-client.ts'
import { startAgent, startServer } from '../support/piko/piko.ts'
import { startListener } from '../support/piko/sdk.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'

/** Tunnels end with their token, unless the listener sends a fresh one before. */

const key = makeSigningKey('ES256')
const SERVER = ['--upstream.auth.ecdsa-public-key', key.verifier]

/** A token that lasts up to a second less than `seconds`: `exp` is a whole number. */
async function tokenFor(seconds: number): Promise<string> {
  return signToken(key, { exp: Math.floor(Date.now() / 1_000) + seconds })
}

function tokenFile(): { path: string; write: (token: string) => void } {
  const folder = mkdtempSync(join(tmpdir(), 'piko-token-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'token')
  return { path, write: (token) => writeFileSync(path, `${token}\n`) }
}

async function service(): Promise<HttpService> {
  const started = await HttpService.start((_request, response) => void response.end('here'))
  onTestFinished(async () => started.close())
  return started
}

test('an agent renews its token from a token file without reconnecting or losing a request', async () => {
  const node = await startServer([...SERVER, '--grace-period', '5s'])
  const file = tokenFile()
  file.write(await tokenFor(6))
  const agent = await startAgent(node.addresses.upstream, await service(), {
    flags: ['--connect.token-file', file.path],
  })
  await node.log.logged('upstream connected')
  file.write(await tokenFor(12))

  const statuses = new Set<number>()
  let served = 0
  const over = new AbortController()
  const client = async (): Promise<void> => {
    while (!over.signal.aborted) {
      const { status } = await send(node.addresses.proxy)
      statuses.add(status)
      served += 1
    }
  }
  const clients = Array.from({ length: 4 }, client)
  /** How many requests had a response when each token was renewed. */
  const servedBefore: number[] = []
  // Two tokens pass; the third one lasts.
  await node.log.logged('upstream token renewed')
  servedBefore.push(served)
  file.write(await tokenFor(600))
  await node.log.logged('upstream token renewed', 2)
  servedBefore.push(served)
  await expect.poll(() => served).toBeGreaterThan(servedBefore[1] as number)
  over.abort()
  await Promise.all(clients)
  expect({
    statuses: [...statuses],
    expired: node.log.count('upstream token expired'),
    connected: agent.log.count('connected'),
  }).toEqual({ statuses: [200], expired: 0, connected: 1 })
  const [first, second] = servedBefore as [number, number]
  expect(first).toBeGreaterThan(0)
  expect(second).toBeGreaterThan(first)
})

test("when a tunnel's token expires, the tunnel gets no new requests and in-flight requests complete", async () => {
  const node = await startServer([...SERVER, '--grace-period', '5s'])
  let answer: (() => void) | undefined
  const slow = await HttpService.start((_request, response) => {
    answer = () => void response.end('late')
  })
  onTestFinished(async () => slow.close())
  await startAgent(node.addresses.upstream, slow, {
    flags: ['--connect.token', await tokenFor(2)],
  })
  await node.log.logged('upstream connected')
  const late = send(node.addresses.proxy)
  await expect.poll(() => answer !== undefined).toBe(true)
  await node.log.logged('upstream token expired')
  const endpoints = async () => (await adminPage(node, '/status/upstream/endpoints')).text
  await expect.poll(endpoints).toBe('{}')
  expect((await send(node.addresses.proxy)).status).toBe(502)
  answer?.()
  expect((await late).body.toString()).toBe('late')
})

test("after a tunnel's token expires, a request that outlasts the grace period gets 502", async () => {
  const node = await startServer([...SERVER, '--grace-period', '100ms'])
  const stuck = await HttpService.start(() => {})
  onTestFinished(async () => stuck.close())
  await startAgent(node.addresses.upstream, stuck, {
    flags: ['--connect.token', await tokenFor(2)],
  })
  await node.log.logged('upstream connected')
  expect((await send(node.addresses.proxy, { method: 'POST' })).status).toBe(502)
  expect(node.log.count('upstream token expired')).toBeGreaterThan(0)
})

test('an agent whose token expired reconnects once a fresh token is available', async () => {
  const node = await startServer(SERVER)
  const file = tokenFile()
  file.write(await tokenFor(2))
  await startAgent(node.addresses.upstream, await service(), {
    flags: ['--connect.token-file', file.path],
  })
  await node.log.logged('upstream connected')
  await node.log.logged('upstream token expired')
  file.write(await tokenFor(600))
  // It was turned away some times, and waits the longer each time.
  const status = async (): Promise<number> => (await send(node.addresses.proxy)).status
  await expect.poll(status).toBe(200)
})

test('with disable_disconnect_on_expiry, a tunnel stays open after its token expires', async () => {
  const node = await startServer([...SERVER, '--upstream.auth.disable-disconnect-on-expiry=true'])
  const strict = await startServer(SERVER)
  const flags = ['--connect.token', await tokenFor(4)]
  for (const { addresses, log } of [node, strict]) {
    await startAgent(addresses.upstream, await service(), { flags })
    await log.logged('upstream connected')
  }
  await strict.log.logged('upstream disconnected')
  expect((await send(node.addresses.proxy)).status).toBe(200)
  expect(node.log.count('upstream disconnected')).toBe(0)
})

test('an SDK listener that renews two-second tokens loses no request', async () => {
  const node = await startServer([...SERVER, '--grace-period', '5s'])
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  const listener = await startListener(url, { token: async () => tokenFor(2) })
  listener.on('connection', (connection) => {
    connection.end('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n')
  })
  const statuses: number[] = []
  const over = new AbortController()
  const client = async (): Promise<void> => {
    while (!over.signal.aborted) {
      statuses.push((await send(node.addresses.proxy, { method: 'POST' })).status)
    }
  }
  const clients = Array.from({ length: 4 }, client)
  await node.log.logged('upstream token renewed', 4)
  over.abort()
  await Promise.all(clients)
  expect(statuses.filter((status) => status !== 200)).toEqual([])
  expect(statuses.length).toBeGreaterThan(8)
})

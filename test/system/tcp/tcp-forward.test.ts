import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { describe, expect, onTestFinished, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { forwardTcpConfig, withSinglePort } from '#forward/settings.ts'
import { Forward } from '#forward/forward.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { dialPort, ENDPOINT, startServer } from '../../support/piko/piko.ts'
import { receiveAndHash, sendAndHash } from '../../support/network/bulk-transfer.ts'
import { endAt, PLACEMENTS, startForward, startTcpEdge, tcpPiko } from '../../support/piko/tcp.ts'
import type { Placement } from '../../support/piko/tcp.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

/** TCP from a local port through forward, nodes and agent to a service, and back. */

/** For tests that are much work, on machines that are busy. */
const LONG = { timeout: 120_000 }

async function forwarded(placement: Placement) {
  const piko = await tcpPiko(placement)
  const { address, log } = await startForward(piko.edge.addresses.proxy)
  const open = async () => {
    const client = await dialPort(address)
    return { client, peer: await piko.service.connection() }
  }
  return { ...piko, log, open }
}

/** A service that pours as much as it gets, at the same time. */
async function pouringService(byteCount: number) {
  const sums: Promise<readonly [poured: string, drunk: string]>[] = []
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    sums.push(Promise.all([sendAndHash(socket, byteCount), receiveAndHash(socket)]))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  return { port: (server.address() as AddressInfo).port, sums }
}

describe.each(PLACEMENTS)('with client and upstream on %s', (placement) => {
  test('8 MiB are transferred intact in both directions at once', LONG, async () => {
    const byteCount = 8 * 1024 * 1024
    const { port, sums } = await pouringService(byteCount)
    const { edge } = await startTcpEdge(placement, { port })
    const { address } = await startForward(edge.addresses.proxy)
    const socket = connect({ ...address, allowHalfOpen: true })
    const [poured, drunk] = await Promise.all([
      sendAndHash(socket, byteCount),
      receiveAndHash(socket),
    ])
    expect(await sums[0]).toEqual([drunk, poured])
  })

  test('either side can half-close and keep reading', async () => {
    const { open } = await forwarded(placement)
    const first = await open()
    first.client.send('last of the client')
    first.client.finish()
    expect(await first.peer.rest()).toBe('last of the client')
    first.peer.send('still talking')
    first.peer.finish()
    expect(await first.client.rest()).toBe('still talking')
    const second = await open()
    second.peer.send('last of the service')
    second.peer.finish()
    expect(await second.client.rest()).toBe('last of the service')
    second.client.send('still talking')
    second.client.finish()
    expect(await second.peer.rest()).toBe('still talking')
  })

  test('a reset on either side propagates to the other', async () => {
    const { open } = await forwarded(placement)
    const first = await open()
    first.client.reset()
    expect(await first.peer.ending()).toBe('reset')
    const second = await open()
    second.peer.reset()
    expect(await second.client.ending()).toBe('reset')
  })

  test('hundreds of concurrent connections each get their own echo', LONG, async () => {
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      socket.on('error', () => {})
      socket.pipe(socket)
    })
    server.listen({ port: 0, host: '127.0.0.1', backlog: 1_024 })
    await once(server, 'listening')
    onTestFinished(() => void server.close())
    const { edge } = await startTcpEdge(placement, server.address() as AddressInfo)
    const { address } = await startForward(edge.addresses.proxy)
    const wires = await Promise.all(
      Array.from({ length: 300 }, async (_, i) => {
        const wire = await dialPort(address)
        wire.send(`hello ${i};`)
        return wire
      }),
    )
    const answers = await Promise.all(wires.map(async (wire) => wire.until(';')))
    expect(answers).toEqual(wires.map((_, i) => `hello ${i};`))
    for (const wire of wires) wire.finish()
    const rests = await Promise.all(wires.map(async (wire) => wire.rest()))
    expect(rests.join('')).toBe('')
  })

  test("an idle connection stays open past the agent's timeout and the connect timeout", async () => {
    const piko = await tcpPiko(placement, ['--timeout', '2s'])
    const { address } = await startForward(piko.edge.addresses.proxy, {
      flags: ['--connect.timeout', '2s'],
    })
    const client = await dialPort(address)
    const peer = await piko.service.connection()
    // Another client runs into the same timeout meanwhile.
    const nowhere = await startForward(await silentPort(), {
      flags: ['--connect.timeout', '2s'],
    })
    expect(await endAt(nowhere.address)).toBe('reset')
    client.send('ping')
    expect(await peer.until('ping')).toBe('ping')
  })
})

/** A port that takes connections and never says a word. */
async function silentPort() {
  const sockets: Socket[] = []
  const server = createServer((socket) => void sockets.push(socket))
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
}

test('piko forward resets a client whose dial fails, and logs the reason', async () => {
  const edge = await startServer()
  const { address, log } = await startForward(edge.addresses.proxy)
  expect(await endAt(address)).toBe('reset')
  const { reason, code } = await log.entry('failed to dial endpoint', () => true)
  expect([reason, code]).toEqual(['502: no available upstreams', 'no-upstream'])
  await edge.stop()
  expect(await endAt(address)).toBe('reset')
  await log.entry('failed to dial endpoint', (fields) => fields['code'] === 'unreachable')
})

test('without a valid token, piko forward resets its clients and logs the reason', async () => {
  const key = makeSigningKey('HS256')
  const edge = await startServer(['--proxy.auth.hmac-secret-key', key.verifier])
  const outcomes = [
    ['', '401: missing authorization'],
    ['no.to.ken', '401: invalid token'],
    [await signToken(key, { exp: secondsFromNow(-60) }), '401: expired token'],
    [await signToken(key, { piko: { endpoints: ['other'] } }), '401: endpoint not permitted'],
    [await signToken(key, { piko: { endpoints: [ENDPOINT] } }), '502: no available upstreams'],
  ] as const
  for (const [token, reason] of outcomes) {
    const flags = ['--connect.token', token]
    const { address, log } = await startForward(edge.addresses.proxy, { flags })
    expect(await endAt(address)).toBe('reset')
    expect((await log.entry('failed to dial endpoint', () => true))['reason']).toBe(reason)
  }
})

test('starting a forward on a port that is already in use fails with a clear error', async () => {
  const edge = await startServer()
  const { address } = await startForward(edge.addresses.proxy)
  const config = loadConfig(forwardTcpConfig, {})
  const port = { addr: `${address.port}`, endpointId: 'e' }
  await expect(new Forward(withSinglePort(config, port), new LogWatch()).start()).rejects.toThrow(
    `forward port: listen on 127.0.0.1:${address.port}: port ${address.port} is already in use`,
  )
})

test('stopping a forward resets its connections on both sides', async () => {
  const { edge, service } = await tcpPiko('one node')
  const { address, forward } = await startForward(edge.addresses.proxy)
  const client = await dialPort(address)
  const peer = await service.connection()
  await forward.shutdown()
  expect([await client.ending(), await peer.ending()]).toEqual(['reset', 'reset'])
})

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { createServer } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { listenAsService } from '#test/support/http/listen-as-service.ts'
import { readCertificate, TestCa } from '#test/support/tls/certificates.ts'
import { eventually } from '#test/support/runner/eventually.ts'
import type { ClientTls } from '../tls/client-tls.ts'
import { ConnectionLimit } from './connection-limit.ts'
import { Http1AlpnProbe } from './http1-alpn-probe.ts'

const authority = new TestCa()
const certificate = readCertificate(authority.issue())
const ca = readFileSync(authority.cert)
const tls = { connectOptions: (host) => ({ host, ca }) } as ClientTls

async function start(protocols: string[] | undefined) {
  const server = createServer({ ...certificate, ...(protocols && { ALPNProtocols: protocols }) })
  const dialled = vi.fn()
  server.on('connection', dialled).on('secureConnection', (socket) => socket.on('error', () => {}))
  await listenAsService(server)
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
  const onHttp1Socket = vi.fn((socket) => socket.destroy())
  const reserve = (request) => new ConnectionLimit().reserve(request)
  const offer = new Http1AlpnProbe({
    address,
    reserve,
    tls: () => tls,
    keepAliveMs: 0,
    onHttp1Socket,
  })
  onTestFinished(() => {
    offer.close()
    server.close()
    vi.useRealTimers()
  })
  const ask = async () => new Promise((resolve) => offer.check(resolve))
  return { server, offer, ask, dialled, http1: onHttp1Socket }
}

test.each([
  ['prefers HTTP/2', ['h2', 'http/1.1'], true],
  ['supports only HTTP/2', ['h2'], false],
  ['selects no ALPN protocol', undefined, false],
])(
  'Http1AlpnProbe: needs only one handshake to detect the protocol of a service that %s',
  async (_, protocols, isOffered) => {
    const { ask, dialled, http1 } = await start(protocols)
    const answers = [...(await Promise.all([ask(), ask()])), await ask()]
    expect(answers).toEqual([isOffered, isOffered, isOffered])
    expect([dialled.mock.calls.length, http1.mock.calls.length]).toEqual([1, Number(isOffered)])
  },
)

test('Http1AlpnProbe: an unreachable service is probed again on the next request', async () => {
  const { server, ask } = await start(['http/1.1'])
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  expect(await ask()).toMatchObject({ code: 'ECONNREFUSED' })
  await listenAsService(server, port)
  expect(await ask()).toBe(true)
})

test('Http1AlpnProbe: probes again after 10 minutes, without blocking requests', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  const { offer, ask, dialled } = await start(['h2'])
  await ask()
  vi.advanceTimersByTime(10 * 60_000)
  const answered = vi.fn()
  offer.check(answered)
  expect(answered).toHaveBeenCalledWith(false)
  await eventually(() => expect(dialled).toHaveBeenCalledTimes(2))
})

import { once } from 'node:events'
import { copyFileSync } from 'node:fs'
import { createServer } from 'node:tls'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { readCertificate, TestCa } from '#test/support/tls/certificates.ts'
import { probeTls } from '#test/support/tls/tls-probe.ts'
import { ServerTls, TICKET_PERIOD_MS } from './server-tls.ts'

const authority = new TestCa()
const untrustedCa = new TestCa('Another CA')
const files = { ...authority.issue(), clientCas: authority.cert }
const named = { ...authority.issue({ names: ['DNS:a.org'] }), clientCas: authority.cert }
const scope = { secret: 'secret', port: 'proxy' }

async function listen(changed = {}, changedScope = {}) {
  const { certificate } = new ServerTls(named)
  const others = (name: string) => (certificate.names.has(name) ? certificate : undefined)
  const tls = new ServerTls({ ...files, ...changed }, others, { ...scope, ...changedScope })
  const server = createServer(tls.serverOptions, (socket) => socket.resume().end('hello'))
  tls.register(server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { tls, port: server.address().port }
}

/** Freezes the clock, so that the ticket keys cannot rotate during a test by chance. */
function setClock(nowMs = Date.now()) {
  vi.setSystemTime(nowMs)
  onTestFinished(() => void vi.useRealTimers())
}

describe.each(['TLSv1.2', 'TLSv1.3'])('%s', (maxVersion) => {
  const anonymous = { ca: authority.pem, maxVersion }
  const client = { ...anonymous, ...readCertificate(authority.issue()) }
  const resumes = async (from, to, options = client) => {
    const { session } = await probeTls(from.port, options)
    expect(session).toBeDefined()
    return (await probeTls(to.port, { ...options, session })).isResumed
  }

  test("session tickets: identically configured servers resume each other's sessions, for every SNI name", async () => {
    setClock()
    const [one, other] = [await listen(), await listen()]
    expect(await resumes(one, other)).toBe(true)
    expect(await resumes(one, other, { ...client, servername: 'a.org' })).toBe(true)
  })

  test.each([
    ['port', {}, { port: 'admin' }],
    ['secret', {}, { secret: 'other' }],
    ['private key', authority.issue(), {}],
    ['set of CAs', { clientCas: untrustedCa.cert }, {}],
  ])(
    'session tickets: a ticket is rejected by a server with a different %s',
    async (_, changed, changedScope) => {
      expect(await resumes(await listen(), await listen(changed, changedScope))).toBe(false)
    },
  )

  test('session tickets: resuming a session does not bypass client certificate verification', async () => {
    const [open, one, other] = [await listen({ clientCas: '' }), await listen(), await listen()]
    const refused = { ...anonymous, ...readCertificate(untrustedCa.issue()) }
    for (const { session } of [
      await probeTls(open.port, anonymous),
      await probeTls(one.port, refused),
    ]) {
      expect((await probeTls(other.port, { ...anonymous, session })).isServed).toBe(false)
    }
  })

  test('session tickets: tickets expire when the keys rotate, and all servers derive the same new keys', async () => {
    const startMs = Math.floor(Date.now() / TICKET_PERIOD_MS) * TICKET_PERIOD_MS
    setClock(startMs)
    const [one, other] = [await listen(), await listen()]
    const { session } = await probeTls(one.port, client)
    setClock(startMs + TICKET_PERIOD_MS - 1)
    expect((await probeTls(other.port, { ...client, session })).isResumed).toBe(true)
    setClock(startMs + TICKET_PERIOD_MS)
    expect((await probeTls(other.port, { ...client, session })).isResumed).toBe(false)
    expect(await resumes(one, other)).toBe(true)
  })

  test('session tickets: replacing the client CA invalidates old sessions, and new sessions resume across servers', async () => {
    setClock()
    const clientCas = new TestCa().cert
    copyFileSync(authority.cert, clientCas)
    const [one, other] = [await listen({ clientCas }), await listen({ clientCas })]
    const { session } = await probeTls(one.port, client)
    copyFileSync(untrustedCa.cert, clientCas)
    for (const { tls } of [one, other]) expect(tls.reloadFiles(Date.now())).toBe(true)
    expect((await probeTls(one.port, { ...client, session })).isServed).toBe(false)
    const next = { ...anonymous, ...readCertificate(untrustedCa.issue()) }
    expect(await resumes(one, other, next)).toBe(true)
  })
})

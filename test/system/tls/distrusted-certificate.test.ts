import { expect, test } from 'vitest'
import { TestCa } from '../../support/tls/certificates.ts'
import { startAgent, startServer } from '../../support/piko/piko.ts'

test("a client's rejection of the server certificate is logged as a rejection, not as a timeout", async () => {
  const { cert, key } = new TestCa().issue()
  const node = await startServer(['--upstream.tls.cert', cert, '--upstream.tls.key', key])
  const { upstream } = node.addresses
  const url = `https://localhost:${upstream.port}`
  const agent = await startAgent(upstream, { port: 9 }, { flags: ['--connect.url', url] })
  const { reason } = await agent.log.entry('disconnected', () => true)
  expect(reason).toContain('its certificate is signed by an authority that is not trusted here')
  expect(await node.log.entry('tls handshake failed', () => true)).toEqual({
    port: 'upstream',
    'client-ip': '127.0.0.1',
    reason: 'the client closed the connection; it may not trust the certificate',
  })
})

import { once } from 'node:events'
import { createServer } from 'node:https'
import { expect, onTestFinished, test } from 'vitest'
import { readCertificate, TestCa } from '#test/support/tls/certificates.ts'
import { SocketDialer } from '#io/net/socket/socket-dialer.ts'
import { ServiceHints } from './service-hints.ts'

test('ServiceHints: detects that a plain HTTP service has switched to HTTPS', async () => {
  const service = createServer(readCertificate(new TestCa().issue()))
  onTestFinished(() => void service.close())
  await once(service.listen(0, '127.0.0.1'), 'listening')
  const hints = new ServiceHints(
    { host: '127.0.0.1', port: service.address().port, tls: false },
    { hostHeader: 'preserve', requestHeaders: { set: [], setFromFile: [], remove: [] } },
    new SocketDialer(),
  )
  hints.recordResponse({ method: 'GET', headers: [] }, 403, [])
  for (const isProbing of [false, true]) {
    hints.recordFailure()
    hints.probe()
    expect(hints.isProbing).toBe(isProbing)
  }
  await expect.poll(() => hints.expectsTls).toBe(true)
})

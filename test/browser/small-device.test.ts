import { createServer } from 'node:http'
import { expect, test } from 'vitest'
import { send } from '../support/http/http-client.ts'
import { openPage, whyNoChromium } from '../support/pages/browser.ts'
import { ENDPOINT, startPiko } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { startSmallDevice } from '../support/servers/small-device.ts'
import { TestCa } from '../support/tls/certificates.ts'

skipTestsIf(whyNoChromium())

const PAGE = Array.from({ length: 25 }, (_, i) => `<script src="/${i}.js"></script>`).join('')
const SCRIPT = 'globalThis.loaded = (globalThis.loaded ?? 0) + 1'

test('with max_conns, a browser loads a page from a seven-socket device while another client polls', async () => {
  const web = createServer(({ url }, response) => {
    const type = url === '/' ? 'text/html' : 'text/javascript'
    response.writeHead(200, { 'content-type': type, 'cache-control': 'no-store' })
    response.end(url === '/' ? PAGE : SCRIPT)
  })
  const device = await startSmallDevice(7, web)
  const { cert, key } = new TestCa().issue()
  const { node } = await startPiko({
    service: device,
    serverFlags: ['--proxy.tls.cert', cert, '--proxy.tls.key', key],
    agentFlags: ['--http-client.max-conns=4'],
  })
  const { proxy } = node.addresses
  const extraHTTPHeaders = { 'x-piko-endpoint': ENDPOINT }
  const page = await openPage({ ignoreHTTPSErrors: true, extraHTTPHeaders })
  const progress = { loads: 0 }
  const poll = async () => {
    const request = { method: 'POST', path: '/rpc', tls: { rejectUnauthorized: false } }
    while (progress.loads < 20) expect((await send(proxy, request, '{}')).status).toBe(200)
  }
  const browse = async () => {
    for (; progress.loads < 20; progress.loads++) {
      await page.goto(`https://127.0.0.1:${proxy.port}/`)
      const result = '[loaded, performance.getEntriesByType("navigation")[0].nextHopProtocol]'
      expect(await page.evaluate(result)).toEqual([25, 'h2'])
    }
  }
  await Promise.all([poll(), browse()])
  expect(device.refused).toBe(0)
})

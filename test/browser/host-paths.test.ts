import { mkdtempSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createServer } from 'vite'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocketServer } from 'ws'
import { openPage, whyNoChromium } from '../support/pages/browser.ts'
import { HttpService } from '../support/http/http-service.ts'
import { LoginFixture } from '../support/auth/login-fixture.ts'
import { startAgentOf } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Vite at `/` and an API at `/api` of one host, in a real browser. */

skipTestsIf(whyNoChromium())

const script = (word: string): string => `
  const path = await (await fetch('/api/old')).text()
  const socket = new WebSocket('ws://' + location.host + '/api/live')
  socket.onmessage = ({ data }) => (document.body.innerHTML = '<h1>${word} ' + path + data)`

test('with path routing on one host, a Vite app calls its API and hot-reloads, and login works under another path', async () => {
  const root = mkdtempSync(join(tmpdir(), 'vite-'))
  writeFileSync(join(root, 'index.html'), '<script type="module" src="/main.js"></script>')
  writeFileSync(join(root, 'main.js'), script('first'))
  const api = await HttpService.start(({ url }, response) => {
    response.writeHead(url === '/old' ? 302 : 200, { location: '/new' }).end(url)
  })
  onTestFinished(async () => api.close())
  new WebSocketServer({ server: api.server }).on('connection', (socket, { url = '' }) => {
    socket.on('error', () => {}).send(url)
  })
  const server = { host: '127.0.0.1', port: 0 }
  const vite = await createServer({ root, server, configFile: false, logLevel: 'silent' })
  onTestFinished(async () => vite.close())
  await vite.listen()
  const host = 'app.piko.localhost'
  const hosts = [
    { host, endpoint: 'web', share_origin: true },
    { host, path: '/api', endpoint: 'api', strip_path: true, share_origin: true },
    { host, path: '/wiki', endpoint: 'wiki', strip_path: true },
  ]
  const fixture = await LoginFixture.start()
  const { addresses, log } = await fixture.startNode({ proxy: { hosts } })
  const web = vite.httpServer?.address() as AddressInfo
  await startAgentOf(addresses.upstream, web, { endpointIds: ['web'] })
  await startAgentOf(addresses.upstream, api, { endpointIds: ['api'] })
  await log.logged('upstream connected', 5)

  const page = await openPage()
  const sees = async (name: string) => page.getByRole('heading', { name, exact: true }).waitFor()
  const isLive = page.waitForEvent('console', (line) => line.text() === '[vite] connected.')
  await page.goto(fixture.url('app', '/'))
  await Promise.all([sees('first /new/live'), isLive])
  writeFileSync(join(root, 'main.js'), script('second'))
  await sees('second /new/live')

  await page.goto(fixture.url('app', '/wiki/a?b'))
  await page.getByLabel('User').fill('alice')
  await page.getByRole('button', { name: 'Continue' }).click()
  await sees('Hello alice')
  expect(page.url()).toBe(fixture.url('app', '/wiki/a?b'))
})

import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { openPage, startSite, whyNoChromium } from '../support/pages/browser.ts'
import {
  ENDPOINT,
  startAgent,
  startAgentOf,
  startServer,
  startTcpAgent,
} from '../support/piko/piko.ts'
import type { RunningServer } from '../support/piko/piko.ts'
import { HttpService } from '../support/http/http-service.ts'
import { RawService } from '../support/http/raw-service.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** What a page in a real browser can do to a node that its browser reaches. */

skipTestsIf(whyNoChromium())

const KEY = 'a key of more than thirty-two bytes, as RFC 7518 asks for'
const KEYS = ['proxy', 'upstream'].map((port) => `--${port}.auth.hmac-secret-key=${KEY}`)

/** Whether a WebSocket opens from the page, and what comes first on it. */
async function tryWebSocket(page: Page, url: string): Promise<string> {
  return page.evaluate(
    async (address) =>
      new Promise<string>((resolve) => {
        const socket = new WebSocket(address)
        socket.binaryType = 'arraybuffer'
        socket.addEventListener('open', () => socket.send(new Uint8Array([63])))
        socket.addEventListener('message', ({ data }) => {
          resolve(`read ${new TextDecoder().decode(data as ArrayBuffer)}`)
        })
        socket.addEventListener('close', () => resolve('refused'))
      }),
    url,
  )
}

async function opens(page: Page, url: string): Promise<string> {
  return page.evaluate(
    async (address) =>
      new Promise<string>((resolve) => {
        const socket = new WebSocket(address)
        socket.addEventListener('open', () => resolve('open'))
        socket.addEventListener('close', () => resolve('refused'))
      }),
    url,
  )
}

/** Prefetches a URL with speculation rules, and returns Chromium's name for the outcome. */
async function prefetch(page: Page, url: string): Promise<string> {
  const devTools = await page.context().newCDPSession(page)
  await devTools.send('Preload.enable')
  const outcome = new Promise<string>((resolve) => {
    devTools.on('Preload.prefetchStatusUpdated', ({ status, prefetchStatus }) => {
      if (status === 'Ready' || status === 'Failure') resolve(prefetchStatus)
    })
  })
  const content = JSON.stringify({ prefetch: [{ source: 'list', urls: [url] }] })
  await page.addScriptTag({ type: 'speculationrules', content })
  return outcome
}

const tcpRoute = ({ addresses }: RunningServer, host = '127.0.0.1') =>
  `ws://${host}:${addresses.proxy.port}/_piko/v1/tcp/${ENDPOINT}`
const listenerRoute = ({ addresses }: RunningServer, host = '127.0.0.1') =>
  `ws://${host}:${addresses.upstream.port}/piko/v1/upstream/${ENDPOINT}`

/** A node with an internal TCP service that sends a secret to every client. */
async function startNode(): Promise<RunningServer> {
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  const node = await startServer()
  await startTcpAgent(node.addresses.upstream, service)
  await node.log.logged('upstream connected')
  void service.connection().then((wire) => wire.send('the secret of the service'))
  return node
}

test('a cross-origin page can neither open a TCP connection to a service nor register as an upstream', async () => {
  const node = await startNode()
  const page = await openPage()
  await page.goto(`http://evil.example:${await startSite()}/`)
  expect(await tryWebSocket(page, tcpRoute(node))).toBe('refused')
  expect(await opens(page, listenerRoute(node))).toBe('refused')
  expect(node.log.count('upstream connected')).toBe(1)
})

test('a cross-origin page is also rejected by ports that require a token', async () => {
  const node = await startServer(KEYS)
  const page = await openPage()
  await page.goto(`http://evil.example:${await startSite()}/`)
  expect(await opens(page, tcpRoute(node))).toBe('refused')
  expect(await opens(page, listenerRoute(node))).toBe('refused')
})

test('a DNS rebinding page cannot read status or metrics from the admin port', async () => {
  const node = await startServer()
  const { port } = node.addresses.admin
  const page = await openPage()
  const statusFor = async (path: string) =>
    page.evaluate(async (target) => (await fetch(target)).status, path)
  await page.goto(`http://evil.example:${port}/health`)
  expect(await statusFor('/status/cluster/nodes')).toBe(403)
  expect(await statusFor('/metrics')).toBe(403)
  await page.goto(`http://localhost:${port}/health`)
  expect(await statusFor('/status/cluster/nodes')).toBe(200)
})

test('a same-origin page can open both the TCP route and the upstream route', async () => {
  const node = await startNode()
  const page = await openPage()
  // Piko's error page stands in for a page of this origin, but its own CSP forbids connections.
  const devTools = await page.context().newCDPSession(page)
  await devTools.send('Page.enable')
  await devTools.send('Page.setBypassCSP', { enabled: true })
  await page.goto(`http://localhost:${node.addresses.proxy.port}/`)
  expect(await tryWebSocket(page, tcpRoute(node, 'localhost'))).toContain('the secret')
  await page.goto(`http://localhost:${node.addresses.upstream.port}/`)
  expect(await opens(page, listenerRoute(node, 'localhost'))).toBe('open')
})

test("a page served through the node's proxy port cannot use its loopback admin API", async () => {
  const { addresses } = await startServer()
  await startAgent(addresses.upstream, { port: await startSite() })
  const page = await openPage()
  const api = `http://localhost:${addresses.admin.port}/api/v1`
  // Both pages are on localhost, so they are same-site and differ only in their port.
  await page.setExtraHTTPHeaders({ 'x-piko-endpoint': ENDPOINT })
  expect((await page.goto(`http://localhost:${addresses.proxy.port}/`)).status()).toBe(200)
  await page.setExtraHTTPHeaders({})
  const write = async () =>
    page.evaluate(async (url) => {
      const request = {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: '{}',
      }
      return fetch(url, request).then(
        ({ status }) => status,
        () => 'refused',
      )
    }, `${api}/endpoints/shop/block`)
  expect(await write()).toBe('refused')
  await page.goto(`http://localhost:${addresses.admin.port}/health`)
  expect(await write()).toBe(200)
})

test('a page cannot use the password that its visitor entered at another endpoint', async () => {
  const reached = []
  const service = await HttpService.start(({ url }, response) => {
    if (url !== '/favicon.ico') reached.push(url)
    response
      .writeHead(200, { 'content-type': 'text/html', 'access-control-allow-origin': '*' })
      .end()
  })
  service.server.on('upgrade', ({ url }, socket) => {
    reached.push(url)
    socket.on('error', () => {}).end('HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n')
  })
  onTestFinished(async () => service.close())
  const { proxy, upstream } = (await startServer()).addresses
  const sitePort = await startSite()
  await startAgentOf(upstream, service, { endpointIds: ['ann'], settings: { password: 'secret' } })
  await startAgentOf(upstream, { port: sitePort }, { endpointIds: ['bob'] })
  const [ann, bob] = ['ann', 'bob'].map((id) => `${id}.piko.localhost:${proxy.port}`)
  const page = await openPage()
  const sendFrom = async (host) => {
    await page.goto(`http://${host}/`)
    reached.length = 0
    await page.evaluate(`fetch('http://${ann}/post',
      { method: 'POST', mode: 'no-cors', credentials: 'include' }).then(() => {}, () => {})`)
    await page.setContent(`<iframe src="http://${ann}/frame"></iframe>`)
    await page.setContent(`<form method="post" action="http://${ann}/form"><button></form>`)
    await page.getByRole('button').dispatchEvent('click')
    await page.waitForURL('**/form')
    expect(await page.title()).toBe(host === ann ? '' : 'Access denied')
    await page.goto(`http://${host}/`)
    await opens(page, `ws://${ann}/socket`)
    return reached
  }
  await page.goto(`http://guest:secret@${ann}/`)
  await page.goto(`http://${bob}/`)
  expect(await prefetch(page, `http://${ann}/prefetch`)).toBe('PrefetchFailedNon2XX')
  expect(await sendFrom(bob)).toEqual([])
  // The WebSocket's 401 made the browser forget the password, leaving only the cookie.
  await page.context().clearCookies()
  await page.goto(`http://guest:secret@${ann}/`)
  expect(await sendFrom(`localhost:${sitePort}`)).toEqual([])
  expect(await sendFrom(ann)).toEqual(['/post', '/frame', '/form', '/', '/socket'])

  const loggedIn = await openPage()
  await loggedIn.goto(`http://guest:secret@${ann}/`)
  for (const sender of [loggedIn, await openPage()]) {
    await sender.goto(`http://${bob}/`)
    reached.length = 0
    await opens(sender, `ws://bob.piko.localhost:secret@${ann}/socket`)
    const put = async (credentials) =>
      sender.evaluate(`fetch('http://${ann}/put', { method: 'PUT', credentials: '${credentials}',
        headers: { authorization: 'Basic ' + btoa(location.hostname + ':secret'), 'x-app': '1' },
      }).then(({ status }) => status, () => 'refused')`)
    expect([await put('same-origin'), await put('include')]).toEqual([200, 'refused'])
    expect(reached).toEqual(['/socket', '/put'])
  }
})

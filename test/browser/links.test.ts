import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createServer } from 'vite'
import { expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../support/admin/api-client.ts'
import { openPage, startSite, whyNoChromium } from '../support/pages/browser.ts'
import { HttpService } from '../support/http/http-service.ts'
import { linkToken } from '../support/auth/share-links.ts'
import { startAgentOf, startServer } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeSigningKey } from '../support/auth/token-keys.ts'

/** Links in a real browser. The hosts below piko.localhost are one site. */

skipTestsIf(whyNoChromium())

const key = makeSigningKey('HS256')

async function startFixture(service) {
  const access = [{ endpoint: 'www', allow: ['public'] }]
  const proxy = { auth: { hmac_secret_key: key.verifier }, links: true, access }
  const node = await startServer([], JSON.stringify({ proxy }))
  const { upstream } = node.addresses
  await startAgentOf(upstream, service, { endpointIds: ['preview', 'other'] })
  await startAgentOf(upstream, { port: await startSite() }, { endpointIds: ['www'] })
  const url = (id) => `http://${id}.piko.localhost:${node.addresses.proxy.port}/`
  return {
    url,
    link: async (jti) =>
      `${url('preview')}?piko-link=${await linkToken(key, 'preview.piko.localhost', { jti })}`,
    revoke: async (jti) => new ApiClient(node).get('revokeTokens', { body: { jti } }),
  }
}

const sees = async (page, name) => page.getByRole('heading', { name, exact: true }).waitFor()

test('share links: a link clicked on another site opens a Vite app with hot reload, but no other endpoint', async () => {
  const root = mkdtempSync(join(tmpdir(), 'piko-vite-'))
  const show = (text) =>
    writeFileSync(join(root, 'main.js'), `document.querySelector('h1').textContent = '${text}'`)
  writeFileSync(join(root, 'index.html'), '<h1></h1><script type="module" src="/main.js"></script>')
  show('first')
  const server = { host: '127.0.0.1', port: 0 }
  const vite = await createServer({ root, server, configFile: false, logLevel: 'silent' })
  onTestFinished(async () => vite.close())
  await vite.listen()
  const { url, link, revoke } = await startFixture(vite.httpServer.address())
  const page = await openPage()
  await page.goto(`http://evil.example:${await startSite()}`)
  await page.setContent(`<a href="${await link('one')}#top">Open</a>`)
  const connected = page.waitForEvent('console', (line) => line.text() === '[vite] connected.')
  await page.getByRole('link').click()
  await sees(page, 'first')
  expect(page.url()).toBe(`${url('preview')}#top`)
  expect(await page.evaluate('document.cookie + document.referrer')).not.toContain('piko-link')
  await connected
  show('second')
  await sees(page, 'second')

  const sibling = await page.context().newPage()
  expect((await sibling.goto(url('other'))).status()).toBe(401)
  await sibling.goto(url('www'))
  await expect(sibling.addScriptTag({ url: `${url('preview')}main.js` })).rejects.toThrow('Failed')

  const lost = page.waitForEvent('console', (line) => line.text().includes('connection lost'))
  await revoke('one')
  await lost
  await page.reload()
  await sees(page, 'This link is no longer valid')
})

const WORKER = `addEventListener('fetch', (event) => {
  const headers = { 'content-type': 'text/html' }
  if (event.request.mode !== 'navigate') return
  event.respondWith(new Response('<h1>cached</h1>', { headers }))
})`

test("share links: a new link bypasses the service worker left by a revoked link's session", async () => {
  const service = await HttpService.start(({ url }, response) => {
    if (url === '/sw.js') response.writeHead(200, { 'content-type': 'text/javascript' }).end(WORKER)
    else response.writeHead(200, { 'content-type': 'text/html' }).end('<h1>live</h1>')
  })
  onTestFinished(async () => service.close())
  const { url, link, revoke } = await startFixture(service)
  const page = await openPage()
  await page.goto(await link('one'))
  await page.evaluate(`navigator.serviceWorker.register('/sw.js')
    .then(() => navigator.serviceWorker.ready).then(() => {})`)
  await revoke('one')
  await page.goto(await link('two'))
  await sees(page, 'live')
  expect(page.url()).toBe(url('preview'))
})

const PREVIEW = `<h1></h1><script type="module">
  document.querySelector('h1').textContent = await (await fetch('/api/', { method: 'POST' })).text()
</script>`

test('share links: with third-party cookies blocked, a page and its API work in an iframe of an allowed origin only', async () => {
  const service = await HttpService.start(({ url, headers }, response) => {
    response.setHeader('content-type', 'text/html')
    response.setHeader('set-cookie', 'unpartitioned=1; Path=/; Secure; SameSite=None')
    response.end(url === '/api/' ? `API got ${headers.cookie ?? 'no cookie'}` : PREVIEW)
  })
  onTestFinished(async () => service.close())
  const [host, sitePort] = ['preview.piko.localhost', await startSite()]
  const site = (name) => `http://${name}.localhost:${sitePort}`
  const proxy = {
    auth: { hmac_secret_key: key.verifier },
    links: true,
    link_embed_origins: [site('console.platform')],
    hosts: [
      { host, path: '/api', endpoint: 'api' },
      { host, endpoint: 'preview' },
    ],
  }
  const { addresses } = await startServer([], JSON.stringify({ proxy }))
  await startAgentOf(addresses.upstream, service, { endpointIds: ['preview', 'api'] })
  const url = `http://${host}:${addresses.proxy.port}/`
  const link = `${url}?piko-link=${await linkToken(key, host, { piko: { also_connect: ['api'] } })}`
  const page = await openPage()
  const devTools = await page.context().newCDPSession(page)
  await devTools.send('Network.enable')
  await devTools.send('Network.setCookieControls', {
    enableThirdPartyCookieRestriction: true,
  })
  const embed = async (name, src) => {
    await page.goto(site(name))
    await page.setContent(`<iframe src="${src}"></iframe>`)
    return page.frames()[1]
  }

  // The service's own cookie does not come back, which proves that the browser blocks such cookies.
  const frame = await embed('console.platform', link)
  expect(await frame.locator('h1:not(:empty)').textContent()).toBe('API got no cookie')
  const posted = page.waitForResponse(`${url}api/`)
  await page.setContent(`<form method="post" action="${url}api/" target="f"><button></button></form>
    <iframe name="f"></iframe>`)
  await page.getByRole('button').click()
  expect((await posted).status()).toBe(403)

  await sees(await embed('other', url), 'This page is private')
  for (const [name, src] of [
    ['other', link],
    ['blog.platform', url],
  ]) {
    const blocked = page.waitForEvent('requestfailed', (request) => request.url() === url)
    await embed(name, src)
    expect((await blocked).failure().errorText).toBe('net::ERR_BLOCKED_BY_RESPONSE')
  }

  await page.setContent(`<a href="${link}">Open</a>`)
  await page.getByRole('link').click()
  await sees(page, 'API got unpartitioned=1')
})

import { readFileSync } from 'node:fs'
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { whyNoChromium } from '../support/pages/browser.ts'
import { confirm, openDashboard } from '../support/pages/dashboard-page.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { ENDPOINT, type RunningServer, startAgent, startServer } from '../support/piko/piko.ts'
import { startPrefixProxy } from '../support/http/prefix-proxy.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { startCluster, startMember } from '../support/piko/cluster.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { CLUSTER_SECRET_FLAG } from '../support/tls/tls-setup.ts'

/** The live requests of the dashboard, in a real browser. */

skipTestsIf(whyNoChromium())

const SECRET = 'planted-secret'

test('completed requests appear live with secrets redacted, and can be saved as HAR', async () => {
  const node = await startServer()
  const service = await HttpService.start((_request, response) => {
    response.writeHead(200, { 'set-cookie': `sid=${SECRET}`, 'content-type': 'text/plain' })
    response.end(SECRET)
  })
  await startAgent(node.addresses.upstream, service)
  const proxied = await startPrefixProxy(node.addresses.admin.port, '/piko/')
  const { page, faults } = await openDashboard(`${proxied.url}ui/#/requests`)
  await page.getByText('Waiting for the next request').waitFor()
  const ask = async (path: string): Promise<void> => {
    await send(node.addresses.proxy, {
      path: `${path}?token=${SECRET}`,
      headers: {
        'x-piko-endpoint': ENDPOINT,
        authorization: `Bearer ${SECRET}`,
        cookie: `sid=${SECRET}`,
        'user-agent': 'a-client/1',
      },
    })
  }
  const isSeen = async (path: string): Promise<boolean> => {
    await ask(path)
    return (await page.getByText(`GET ${path}`, { exact: true }).count()) > 0
  }
  await expect.poll(async () => isSeen('/first')).toBe(true)

  // The page connects again by itself.
  proxied.cut()
  await expect.poll(async () => isSeen('/second')).toBe(true)

  // A long path does not make the page wider than a telephone.
  await page.setViewportSize({ width: 360, height: 800 })
  await expect.poll(async () => isSeen(`/${'x'.repeat(80)}`)).toBe(true)
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(360)

  await page.getByText('GET /second', { exact: true }).first().click()
  await page.getByText('a-client/1').first().waitFor()
  const saved = await savedHar(page)
  const { log } = JSON.parse(saved) as { log: { version: string; entries: object[] } }
  expect(log.version).toBe('1.2')
  expect(log.entries[0]).toMatchObject({ request: { method: 'GET' }, response: { status: 200 } })
  expect(saved).not.toContain(SECRET)
  expect(await page.content()).not.toContain(SECRET)
  expect(faults).toEqual([])
})

/** Sends a request with secrets wherever one can be, and a fact that an operator looks for. */
async function sendSecrets(node: RunningServer, path: string, body: string): Promise<void> {
  await send(
    node.addresses.proxy,
    {
      path: `${path}?token=${SECRET}`,
      method: 'POST',
      headers: {
        authorization: `Bearer ${SECRET}`,
        cookie: `sid=${SECRET}`,
        'x-api-key': SECRET,
        referer: `http://shop.example/?token=${SECRET}`,
        'x-customer': 'berlin-7',
      },
    },
    body,
  )
}

async function savedHar(page: Page): Promise<string> {
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'Save as HAR' }).click(),
  ])
  return readFileSync(await download.path(), 'utf8')
}

test('a capture started from the endpoint page records requests with secrets redacted', async () => {
  const node = await startServer()
  const service = await HttpService.start((_request, response) => {
    response.writeHead(500, { 'set-cookie': `sid=${SECRET}`, 'x-served-by': 'vm1' })
    response.end(SECRET)
  })
  await startAgent(node.addresses.upstream, service)
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/`
  const dashboard = await openDashboard(`${url}#/endpoints/${ENDPOINT}`)
  const { page, faults } = dashboard
  const received: string[] = []
  page.on('response', (response) => {
    void response.text().then(
      (text) => received.push(text),
      () => {},
    )
  })
  await page.getByRole('link', { name: 'Capture requests' }).click()
  await page.getByLabel('Duration').selectOption('5 minutes')
  await page.getByRole('button', { name: 'Start' }).click()
  await page.getByText('ends in 4 min').waitFor()
  await sendSecrets(node, '/orders', SECRET)
  await page.getByText('POST /orders', { exact: true }).click()
  await page.getByText('berlin-7').waitFor()
  await page.getByText('vm1', { exact: true }).waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  const har = await savedHar(page)
  expect(har).toContain('berlin-7')
  await expect.poll(() => received.join()).toContain('berlin-7')
  for (const text of [har, received.join(), await page.content()]) {
    expect(text).not.toContain(SECRET)
  }

  // Later requests do not push an open one away.
  await sendSecrets(node, '/later', '')
  await page.getByText('Close the row to see 1 newer request.').waitFor()
  await page.getByText('POST /orders', { exact: true }).click()
  expect(await page.locator('tbody button').allInnerTexts()).toEqual([
    'POST /later',
    'POST /orders',
  ])

  await page.getByRole('button', { name: 'Stop' }).click()
  await page.getByText('Ended').waitFor()
  await page.goto(`${url}#/requests`)
  await page.getByRole('link', { name: `Capture of ${ENDPOINT}` }).click()
  await page.getByText('POST /orders', { exact: true }).waitFor()
  await confirm(page, 'Delete')
  await page.getByText('Record every request').waitFor()
  expect(faults).toEqual([])
})

test('with body recording enabled, a capture shows bodies as escaped text', async () => {
  const node = await startServer(['--admin.inspector.bodies=true'])
  const service = await HttpService.start((_request, response) => {
    response.end('<img src=x onerror="document.title=1">')
  })
  await startAgent(node.addresses.upstream, service)
  const base = `http://127.0.0.1:${node.addresses.admin.port}/ui/#/endpoints/${ENDPOINT}/capture`
  const { page, faults } = await openDashboard(base)
  await page.getByRole('button', { name: 'Start' }).click()
  await page.getByText('Recording').waitFor()
  await sendSecrets(node, '/orders', '{"id":1234567890123456789}')
  await page.getByText('POST /orders', { exact: true }).click()
  await page.getByText('"id": 1234567890123456789').waitFor()
  await page.getByText('<img src=x').waitFor()
  expect(await page.locator('main img').count()).toBe(0)
  const { log } = JSON.parse(await savedHar(page)) as { log: { entries: object[] } }
  expect(log.entries).toMatchObject([
    {
      request: { postData: { text: '{"id":1234567890123456789}' } },
      response: { content: { text: '<img src=x onerror="document.title=1">' } },
    },
  ])
  expect(faults).toEqual([])
})

test('query parameters in the page URL filter the request list', async () => {
  const node = await startServer()
  const base = `http://127.0.0.1:${node.addresses.admin.port}/ui/#/requests`
  const { page } = await openDashboard(`${base}?endpoint=wanted&status=5xx`)
  const ask = async (): Promise<number> => {
    for (const name of ['other', 'wanted']) {
      await send(node.addresses.proxy, { headers: { 'x-piko-endpoint': name } })
    }
    return page.locator('tbody tr').count()
  }
  await expect.poll(ask).toBeGreaterThan(0)
  const endpoints = await page.locator('tbody td:nth-child(2)').allInnerTexts()
  expect(new Set(endpoints)).toEqual(new Set(['wanted']))
  await page.getByRole('link', { name: 'Capture requests' }).click()
  await page.getByRole('link', { name: 'wanted' }).waitFor()
})

test('a capture and its HAR file name the nodes whose requests were lost', async () => {
  const flags = [CLUSTER_SECRET_FLAG, '--proxy.public-url=https://*.piko.test']
  const [n1, n2] = await startCluster(2, { flags })
  await new ApiClient(n1).get('startCapture', { params: { id: ENDPOINT }, body: {} })
  for (const node of [n1, n2]) await send(node.addresses.proxy, { path: `/${node.id}` })
  await new ApiClient(n1).get('stopCapture', { params: { id: ENDPOINT } })
  const { page } = await openDashboard(
    `http://127.0.0.1:${n1.addresses.admin.port}/ui/#/endpoints/${ENDPOINT}/capture`,
  )
  await page.getByText('2 requests').waitFor()
  expect(await page.getByText('Data is missing').count()).toBe(0)

  await n2.stop()
  await page.reload()
  await page.getByText('Data is missing from n2 (stopped').waitFor()
  await startMember('n2', [...flags, `--cluster.join=127.0.0.1:${n1.addresses.gossip.port}`])
  await page.reload()
  await page.getByText('Data is missing from n2 (started or restarted').waitFor()
  expect(JSON.parse(await savedHar(page)).log).toMatchObject({
    comment: expect.stringContaining('missing from n2'),
    entries: [{ request: { url: expect.stringMatching(/^https:.*\/n1$/) } }],
  })
  await page.getByLabel('Status').selectOption('3xx')
  await page.getByText('No recorded request has this status.').waitFor()
})

test('a single node that has restarted does not claim that its capture recorded nothing', async () => {
  const flags = [`--state-dir=${makeStateDir()}`]
  const node = await startMember('n1', flags)
  await new ApiClient(node).get('startCapture', { params: { id: ENDPOINT }, body: {} })
  await send(node.addresses.proxy, {})
  await new ApiClient(node).get('stopCapture', { params: { id: ENDPOINT } })
  await node.stop()
  const { admin } = (await startMember('n1', flags)).addresses
  const { page } = await openDashboard(
    `http://127.0.0.1:${admin.port}/ui/#/endpoints/${ENDPOINT}/capture`,
  )
  await page.getByText('Data is missing from n1').waitFor()
  expect(await page.locator('.empty').innerText()).toBe('No requests are available.')
})

test('the live list resumes when a row is closed, and a search stays on its page', async () => {
  const node = await startServer()
  await send(node.addresses.proxy, { path: '/first' })
  const { page } = await openDashboard(
    `http://127.0.0.1:${node.addresses.admin.port}/ui/#/requests`,
  )
  await page.getByRole('button', { name: 'GET /first' }).click()
  await page.getByRole('button', { name: 'Resume' }).waitFor()
  await send(node.addresses.proxy, { path: '/second' })
  await page.getByRole('button', { name: 'GET /first' }).click()
  await page.getByText('GET /second').waitFor()

  await page.clock.install()
  await page.clock.pauseAt(Date.now() + 60_000)
  await page.getByRole('searchbox').fill('shop')
  await page.evaluate(`location.hash = '#/constructor'`)
  await page.getByText('Page not found.').waitFor()
  await page.clock.runFor(1_000)
  expect(new URL(page.url()).hash).toBe('#/constructor')
})

import { readFileSync } from 'node:fs'
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { ENDPOINT, type RunningServer, startAgent, startServer } from '../support/piko/piko.ts'
import { startPrefixProxy } from '../support/http/prefix-proxy.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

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
  await page.getByRole('button', { name: 'Delete' }).click()
  await page.getByRole('button', { name: 'Delete' }).click()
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

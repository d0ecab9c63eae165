import { expect, test } from 'vitest'
import { whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import {
  enrollAt,
  makeJoinKey,
  startEnrollingNode,
  UPSTREAM_SECRET,
} from '../support/piko/enrollment.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { startAgent } from '../support/piko/piko.ts'
import { runPiko } from '../support/piko/run-piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoChromium())

const HTML = '<img/src=x>'

test('earlier changes, and the requests that they denied, are listed as text', async () => {
  const node = await startEnrollingNode()
  for (const endpoint of ['wiki', 'shop']) {
    await node.api.get('putAccessRule', {
      params: { name: 'closed' },
      body: { endpoint, allow: [] },
    })
  }
  await node.api.get('blockEndpoint', { params: { id: 'old' }, body: { reason: HTML } })
  const joinKey = await makeJoinKey(node, { approve: true })
  await expect(enrollAt(node.url, 'pump-1', joinKey)()).rejects.toThrow('approv')
  const request = async (endpoint, path) =>
    send(node.addresses.proxy, { path, headers: { 'x-piko-endpoint': endpoint } })
  await request('shop', `/${HTML}`)
  await request('other', '/')

  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/`
  const dashboard = await openDashboard(`${url}#/changes`)
  const { page, faults } = dashboard
  const checkPage = async () => {
    await page.getByText(HTML).waitFor()
    expect(await page.locator('main img').count()).toBe(0)
    expect(await dashboard.findAccessibilityFaults()).toEqual([])
  }
  await checkPage()
  const [oldestEvent] = (await node.api.get('listEvents')).events
  const start = page.getByText('This record starts at').locator('time')
  expect(await start.getAttribute('datetime')).toBe(oldestEvent.timestamp)
  expect(await page.locator('main').innerText()).toMatch(
    /Local user changed rule closed[^]*endpoint\s+wiki\s+shop[^]*created rule closed/,
  )

  await page.goto(`${url}#/requests?outcome=denied,rate_limited`)
  await page.getByText('denied: ').waitFor()
  await checkPage()
  // Resuming fetches the sample again, which must not repeat rows.
  await page.getByRole('button', { name: 'Pause' }).click()
  await request('shop', '/paused')
  await page.getByRole('button', { name: 'Resume' }).click()
  await page.getByText('GET /paused').waitFor()
  expect(await page.locator('tbody tr').count()).toBe(2)
  await page.getByLabel('Outcome').selectOption('Any failure')
  await page.getByText('no agent: ').waitFor()

  // Without an endpoint, the overview shows the first steps instead of events.
  const { stdout: token } = await runPiko(
    `token create --key ${UPSTREAM_SECRET} --listen * --expires-in 3d`,
  )
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgent(node.addresses.upstream, service, { flags: [`--connect.token=${token.trim()}`] })
  await page.goto(url)
  await page.locator('.state.warning', { hasText: 'pump-1 asked for approval' }).waitFor()
  await page.getByRole('link', { name: 'blocked endpoint old' }).waitFor()
  expect(faults).toEqual([])
})

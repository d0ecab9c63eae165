import { expect, test } from 'vitest'
import { ApiClient } from '../support/admin/api-client.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { confirm, openDashboard } from '../support/pages/dashboard-page.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { MIX_OUTCOMES, MIX_SETTINGS, sendOutcomeMix } from '../support/monitoring/outcome-mix.ts'
import { startCluster } from '../support/piko/cluster.ts'
import { ENDPOINT, startAgent, startServer } from '../support/piko/piko.ts'
import { atNode, runPiko } from '../support/piko/run-piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'
import { CLUSTER_SECRET_FLAG } from '../support/tls/tls-setup.ts'

skipTestsIf(whyNoChromium())

test('the overview, the endpoint page and the CLI agree on a mix of all outcomes', async () => {
  const node = await startServer([], JSON.stringify(MIX_SETTINGS))
  await sendOutcomeMix(node)
  const dashboard = await openDashboard(`http://127.0.0.1:${node.addresses.admin.port}/ui/`)
  const { page } = dashboard
  const readCounts = async () =>
    (await page.locator('.figures > div').allTextContents()).map((text) => text.toLowerCase())
  const expected = Object.entries(MIX_OUTCOMES).map(([name, n]) => name.replace('_', ' ') + n)
  const { stdout } = await runPiko(`status -o json ${atNode(node)}`)
  expect(JSON.parse(stdout).outcomes).toEqual(MIX_OUTCOMES)
  await expect.poll(readCounts).toEqual(expected)

  await page.getByRole('link', { name: `${ENDPOINT}: Service unreachable` }).click()
  await page.locator('.card', { hasText: 'Health' }).getByText('connection refused').waitFor()
  await expect.poll(readCounts).toEqual(expected)
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await Promise.all([
    page.waitForResponse(/minutes=5/),
    page.getByLabel('Time range').selectOption('5'),
  ])
  await page.locator('.plot').nth(1).hover()
  expect(await page.locator('.pointed').innerText()).toMatch(/^[\d:]{8}\s+failed \S+\s+denied \d/)

  await page.locator('.figures').getByTitle('rate limited').click()
  await expect
    .poll(async () => page.locator('.requests tbody tr').count())
    .toBe(MIX_OUTCOMES.rate_limited)
  await page.getByRole('link', { name: 'Agents' }).click()
  await page.locator('.agents .state.bad', { hasText: 'Service unreachable' }).waitFor()
  expect(dashboard.faults).toEqual([])
})

test("denials of a tenant's endpoint show their reason and requests, but are no outage", async () => {
  const key = makeSigningKey('HS256')
  const auth = { hmac_secret_key: key.verifier }
  const proxy = { auth: { ecdsa_public_key: makeSigningKey('ES256').verifier } }
  const node = await startServer(
    [],
    JSON.stringify({ proxy, upstream: { tenants: [{ id: 'acme', auth }] } }),
  )
  const service = await HttpService.start((_request, response) => void response.end())
  const flags = ['--connect.tenant-id=acme', `--connect.token=${await signToken(key)}`]
  await startAgent(node.addresses.upstream, service, { flags })
  const query = { tenant: 'acme', wait: 'online' }
  await new ApiClient(node).get('getEndpoint', { params: { id: ENDPOINT }, query })
  await send(node.addresses.proxy, { path: '/private', headers: { 'x-piko-tenant-id': 'acme' } })
  const { page } = await openDashboard(`http://127.0.0.1:${node.addresses.admin.port}/ui/`)
  await page.getByText('All is well.').waitFor()
  await page.getByRole('link', { name: `${ENDPOINT} of acme` }).click()
  const reasons = page.getByLabel('Reasons')
  expect(await reasons.innerText()).toContain('Denied: missing authorization')
  await reasons.getByRole('link').click()
  await page.getByRole('row', { name: '/private' }).waitFor()
})

test('an endpoint whose agent has returned is shown as connected', async () => {
  const node = await startServer()
  const service = await HttpService.start((_request, response) => void response.end())
  await (await startAgent(node.addresses.upstream, service)).stop()
  const headers = { 'x-piko-endpoint': ENDPOINT }
  await Promise.all([1, 2, 3].map(async () => send(node.addresses.proxy, { headers })))
  const { page } = await openDashboard(`http://127.0.0.1:${node.addresses.admin.port}/ui/`)
  const problem = page.getByRole('link', { name: `${ENDPOINT}: No agent` })
  await problem.waitFor()
  await startAgent(node.addresses.upstream, service)
  await page.reload()
  await page.getByText('All is well.').waitFor()
  await page.goto(`${page.url()}#/endpoints/${ENDPOINT}`)
  await page.getByText('Last failure').waitFor()
  expect(await page.locator('.verdict').innerText()).toBe('Connected')
})

test('a drained node needs attention, and the last available node cannot be drained', async () => {
  const [node] = await startCluster(2, { flags: [CLUSTER_SECRET_FLAG] })
  const { page } = await openDashboard(`http://127.0.0.1:${node.addresses.admin.port}/ui/#/nodes`)
  await confirm(page, 'Drain')
  const lastNode = page.locator('[data-node=n2]')
  await lastNode.getByText('No other node can take its tunnels.').waitFor()
  expect(await lastNode.getByRole('button', { name: 'Drain' }).isDisabled()).toBe(true)
  await page.getByRole('link', { name: 'Overview', exact: true }).click()
  await page.getByRole('link', { name: 'n1 is drained.' }).click()

  // Another operator's change leaves no message behind.
  await new ApiClient(node).get('undoDrain', { params: { id: 'n1' } })
  await page.locator('[data-node=n1]').getByText('Active', { exact: true }).waitFor()
  expect((await page.locator('.outcome').allTextContents()).join('')).toBe('')
})

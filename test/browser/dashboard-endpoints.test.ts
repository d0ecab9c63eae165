import { expect, test } from 'vitest'
import { whyNoChromium } from '../support/browser.ts'
import { startCrowdedNode } from '../support/crowded-node.ts'
import { openDashboard } from '../support/dashboard-page.ts'
import { send } from '../support/http-client.ts'
import { HttpService } from '../support/http-service.ts'
import { ENDPOINT, startAgent, startServer } from '../support/piko.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'
import { stateFolder } from '../support/state-folder.ts'

/** Endpoints on the dashboard, in a real browser. */

skipTestsIf(whyNoChromium())

const HOSTILE = `<img src=x onerror="document.title='taken over'">`

test('An endpoint whose name is HTML stays text on every page', async () => {
  const node = await startServer()
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgent(node.addresses.upstream, service, { endpointId: HOSTILE })
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/`
  const { page, faults } = await openDashboard(url)
  await page.getByRole('link', { name: HOSTILE }).waitFor()
  await page.goto(`${url}#/endpoints`)
  await page.getByRole('link', { name: HOSTILE }).click()
  await page.getByRole('heading', { name: HOSTILE }).waitFor()
  expect(await page.locator('img').count()).toBe(1)
  expect(await page.title()).toBe(`${HOSTILE} – Piko`)
  expect(faults).toEqual([])
})

test('Of 10,000 endpoints the page loads forty, and the server searches them', async () => {
  const node = await startServer()
  await startCrowdedNode(node.addresses.gossip, 10_000)
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/#/endpoints`
  const { page } = await openDashboard(url)
  await page.getByText('10,000 endpoints').waitFor()
  expect(await page.locator('tbody tr').count()).toBe(40)

  await page.getByRole('searchbox').fill('DEVICE-4242')
  await page.getByText('1 endpoint', { exact: true }).waitFor()
  expect(await page.locator('tbody tr').allInnerTexts()).toEqual([expect.stringContaining('crowd')])
})

test('An endpoint is blocked and served again, and a tunnel moves, by a click', async () => {
  const node = await startServer()
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgent(node.addresses.upstream, service)
  const status = async () => {
    const headers = { 'x-piko-endpoint': ENDPOINT }
    return (await send(node.addresses.proxy, { headers })).status
  }
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/#/endpoints/${ENDPOINT}`
  const { page } = await openDashboard(url)
  await page.getByRole('button', { name: 'Disconnect' }).click()
  await node.log.logged('upstream disconnected')
  expect(await status()).toBe(200)

  await page.getByRole('button', { name: 'Block' }).click()
  await page.getByLabel('Duration').selectOption('a day')
  await page.getByRole('button', { name: 'Block' }).click()
  await page.getByText('in 23 h').waitFor()
  expect(await status()).toBe(403)
  await page.getByRole('button', { name: 'Unblock' }).click()
  await expect.poll(status).toBe(200)
})

test.each([false, true])('A change has a warning unless it is on a disk (%s)', async (isSaved) => {
  const node = await startServer(isSaved ? ['--state-dir', stateFolder()] : [])
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgent(node.addresses.upstream, service)
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/#/endpoints/${ENDPOINT}`
  const dashboard = await openDashboard(url)
  const { page } = dashboard
  const warning = page.getByRole('alert').filter({ hasText: 'has not saved your last change' })
  await page.getByRole('button', { name: 'Block' }).click()
  await page.getByRole('button', { name: 'Block' }).click()
  await page.getByRole('button', { name: 'Unblock' }).waitFor()
  await expect.poll(async () => warning.count()).toBe(isSaved ? 0 : 1)
  if (isSaved) return
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await warning.getByRole('button', { name: 'Dismiss' }).click()
  await warning.waitFor({ state: 'detached' })

  // Each write warns anew, and names the nodes that lack it.
  const json = { durable: false, missing_nodes: [{ id: 'n2', error: 'unreachable' }] }
  await page.route('**/block', async (route) => route.fulfill({ json }))
  await page.getByRole('button', { name: 'Unblock' }).click()
  await warning.getByText('do not enforce your last change yet: n2 (unreachable)').waitFor()
})

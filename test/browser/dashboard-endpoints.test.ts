import { expect, test } from 'vitest'
import { freePorts } from '../../benchmarks/free-ports.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { startNodeWithEndpoints } from '../support/piko/node-with-endpoints.ts'
import { confirm, openDashboard } from '../support/pages/dashboard-page.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { ENDPOINT, startAgent, startNetworkAgent, startServer } from '../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Endpoints on the dashboard, in a real browser. */

skipTestsIf(whyNoChromium())

const HOSTILE = `<img src=x onerror="document.title='taken over'">`

test('HTML in an endpoint name is escaped on every page', async () => {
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

test('with 10,000 endpoints, the list loads 40 rows and searches on the server', async () => {
  const node = await startServer()
  await startNodeWithEndpoints(node.addresses.gossip, 10_000)
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/#/endpoints`
  const { page } = await openDashboard(url)
  await page.getByText('10,000 endpoints').waitFor()
  expect(await page.locator('tbody tr').count()).toBe(40)

  await page.getByRole('searchbox').fill('DEVICE-4242')
  await page.getByText('1 endpoint', { exact: true }).waitFor()
  expect(await page.locator('tbody tr').allInnerTexts()).toEqual([expect.stringContaining('large')])
})

test('the endpoint page can disconnect a tunnel, and block and unblock the endpoint', async () => {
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
  await page.getByRole('dialog').getByRole('button', { name: 'Block' }).click()
  await page.getByText('in 23 h').waitFor()
  expect(await page.getByText('has never been seen').count()).toBe(0)
  expect(await status()).toBe(403)
  await confirm(page, 'Unblock')
  await expect.poll(status).toBe(200)
})

test.each([
  ['ordrs', 'check its ID and tenant'],
  ['shop-*', 'patterns are not supported here'],
])('a block of %s, which matches no endpoint, shows a warning', async (id, advice) => {
  const { admin } = (await startServer()).addresses
  const { page } = await openDashboard(`http://127.0.0.1:${admin.port}/ui/#/endpoints/${id}`)
  await confirm(page, 'Block')
  const warning = page.getByRole('alert').getByText('has never been seen')
  expect(await warning.innerText()).toContain(`endpoint "${id}" has never been seen; ${advice}`)
})

test.each([false, true])(
  'the dashboard shows a warning only if a change was not persisted (persisted: %s)',
  async (isSaved) => {
    const node = await startServer(isSaved ? ['--state-dir', makeStateDir()] : [])
    const service = await HttpService.start((_request, response) => void response.end())
    await startAgent(node.addresses.upstream, service)
    const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/#/endpoints/${ENDPOINT}`
    const dashboard = await openDashboard(url)
    const { page } = dashboard
    const warning = page.getByRole('alert').filter({ hasText: 'has not saved your last change' })
    await confirm(page, 'Block')
    await page.getByRole('button', { name: 'Unblock' }).waitFor()
    await expect.poll(async () => warning.count()).toBe(isSaved ? 0 : 1)
    if (isSaved) return
    expect(await dashboard.findAccessibilityFaults()).toEqual([])
    await warning.getByRole('button', { name: 'Dismiss' }).click()
    await warning.waitFor({ state: 'detached' })

    // Each write warns anew, and names the nodes that lack it.
    const json = { durable: false, missing_nodes: [{ id: 'n2', error: 'unreachable' }] }
    await page.route('**/block', async (route) => route.fulfill({ json }))
    await confirm(page, 'Unblock')
    await warning.getByText('have not applied your last change yet: n2 (unreachable)').waitFor()
  },
)

test("the network page shows replicas, allowlists and services, and a service's connect command works", async () => {
  const node = await startServer()
  const { upstream, admin } = node.addresses
  const service = await HttpService.start((_request, response) => void response.end('orders'))
  const target = `127.0.0.1:${service.port}`
  const replica = async (name: string, allow: string[], ...flags: string[]) =>
    startNetworkAgent(upstream, allow, {
      endpointId: 'acme',
      flags: [`--connect.name=${name}`, ...flags],
    })
  const replicas = [
    await replica('gate-10', [target, '10.0.0.0/24:22']),
    await replica('gate-2', [target]),
    await replica('gate-3', [target, 'secret.example:1'], '--withhold-allow=true'),
  ]
  // Neither the shell nor Piko may read this name as anything else.
  const id = `--db'; echo $(id) <b>`
  const api = new ApiClient(node)
  await api.get('createService', { body: { id, via: 'acme', target, protocol: 'tcp' } })
  const struck = { id: 'struck', via: 'acme', target: '127.0.0.1:1', protocol: 'http' }
  await api.get('createService', { body: struck })
  const dashboard = await openDashboard(`http://127.0.0.1:${admin.port}/ui/#/endpoints`)
  const { page } = dashboard
  await page
    .getByRole('row', { name: /^acme Network/ })
    .getByRole('link')
    .click()
  const card = (title: string) => page.locator('.card', { hasText: title })
  await card('Allowlist').getByText('Not reported by gate-3.').waitFor()
  expect(await card('Replicas').locator('a').allInnerTexts()).toEqual([
    'gate-2',
    'gate-3',
    'gate-10',
  ])
  expect(await card('Allowlist').locator('li').allTextContents()).toEqual([
    '10.0.0.0/24:22only gate-10',
    target,
  ])
  await page.getByRole('row', { name: /^struck .* Offline .*allow/ }).waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])

  await page.getByRole('link', { name: id }).click()
  await card('Target').getByText(target).waitFor()
  const command = await card('Connect to it').locator('code').innerText()
  // On this machine the target itself has the port that the page proposes.
  const { local } = await freePorts('local')
  const line = command.replace(/^piko/, `exec "${process.execPath}" ${BUNDLE}`)
  const script = line.replace(`-- ${service.port} `, `-- ${local} `)
  await new RunningProgram([], {}, ['sh', '-c', script]).line(/forwarding/)
  expect(await (await fetch(`http://127.0.0.1:${local}`)).text()).toBe('orders')

  await Promise.all(replicas.map(async (one) => one.stop()))
  await page.reload()
  await page.getByText('the network agent is not connected').waitFor()
  await card('Target').getByRole('link', { name: 'acme' }).click()
  await page.getByRole('heading', { name: 'acme Network' }).waitFor()
  expect(dashboard.faults).toEqual([])
})

test("the endpoint page lists the endpoint's TCP ports and can close one", async () => {
  const { port } = await freePorts('port')
  const fixed = [{ bind_addr: '127.0.0.1:0', endpoint: ENDPOINT }]
  const proxy = { tcp_port_range: `${port}-${port}`, tcp_ports: fixed }
  const node = await startServer([], JSON.stringify({ proxy }))
  const body = { for: '1h', networks: ['203.0.113.0/24'] }
  await new ApiClient(node).get('openPort', { params: { id: ENDPOINT }, body })
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/#/endpoints/${ENDPOINT}`
  const { page, faults } = await openDashboard(url)
  const row = page.getByRole('row', { name: `127.0.0.1:${port} 203.0.113.0/24` })
  await row.waitFor()
  await row.getByRole('button', { name: 'Close' }).click()
  await page.getByText('Open connections will be closed.').waitFor()
  await page.getByRole('button', { name: 'Close port' }).click()
  await row.waitFor({ state: 'detached' })
  await page.getByText('Never (set in the config file)').waitFor()
  expect(faults.filter((fault) => !fault.includes('404'))).toEqual([])
})

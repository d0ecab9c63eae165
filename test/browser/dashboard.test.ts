import { resolve } from 'node:path'
import { expect, test } from 'vitest'
import { ApiClient } from '../support/admin/api-client.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { startBalancer, startCluster, startNodeProcess } from '../support/piko/cluster.ts'
import type { ClusterMember } from '../support/piko/cluster.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { freePorts } from '../../benchmarks/free-ports.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { ENDPOINT, startAgent, startServer } from '../support/piko/piko.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { startPrefixProxy } from '../support/http/prefix-proxy.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'

/** The dashboard in a real browser, on real nodes. */

skipTestsIf(whyNoChromium())

const SECRET = ['--cluster.secret=a-secret-of-at-least-thirty-two-bytes']

const PAGES = [
  '',
  'nodes',
  'agents',
  'join-keys',
  'endpoints',
  `endpoints/${ENDPOINT}`,
  'services',
  'requests',
  'usage',
  'security',
  'config',
]

const dashboardOf = ({ port }: { readonly port: number }) => `http://127.0.0.1:${port}/ui/`

test('the getting-started commands shown on a fresh node lead to a successful request', async () => {
  const node = await startServer()
  const { page } = await openDashboard(dashboardOf(node.addresses.admin))
  const commands = page.locator('.command code')
  await commands.nth(2).waitFor()
  const [serve, connect, ask] = (await commands.allTextContents()) as [string, string, string]
  // The port of the example may be in use on this machine.
  const { service } = await freePorts('service')
  const run = (command: string) => {
    const program = command.replace(/^piko/, `"${process.execPath}" ${BUNDLE}`)
    return shell(program.replace(' 3000', ` ${service}`))
  }
  run(`${serve} --bind 127.0.0.1 --directory docs/demo`)
  await run(connect).line(/connected/)
  // The page notices the agent.
  await page.getByText('1 endpoint').waitFor()
  await expect
    .poll(async () => (await run(`${ask} --silent`).ended).stdout)
    .toContain('docker-compose.yaml')
})

test('every page works behind a path prefix, with no external resources, CSP violations or accessibility errors', async () => {
  const [node] = (await startCluster(2, { flags: SECRET })) as [ClusterMember]
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgent(node.addresses.upstream, service)
  const { url } = await startPrefixProxy(node.addresses.admin.port, '/ops/piko/')
  // Without the folder, as operators type it.
  const dashboard = await openDashboard(`${url}ui`)
  for (const scheme of ['light', 'dark'] as const) {
    await dashboard.page.emulateMedia({ colorScheme: scheme })
    for (const name of PAGES) {
      await dashboard.page.goto(`${url}ui/#/${name}`)
      await dashboard.page.locator('main h1').waitFor({ state: 'attached' })
      expect(await dashboard.findAccessibilityFaults()).toEqual([])
    }
  }
  expect(dashboard.faults).toEqual([])
})

test('the card of a killed node shows it as unreachable without a page reload', async () => {
  const first = await startNodeProcess('n1')
  const join = `--cluster.join=127.0.0.1:${first.gossip.port}`
  const second = await startNodeProcess('n2', [join])
  const { page } = await openDashboard(`${dashboardOf(first.admin)}#/nodes`)
  const card = page.locator('[data-node=n2]')
  await card.getByText('Active', { exact: true }).waitFor()
  second.program.child.kill('SIGKILL')
  await card.getByText('Unreachable').waitFor({ timeout: 15_000 })
  expect(await card.getAttribute('data-status')).toBe('unreachable')
})

test('the charts of every node say that the history of a killed node is missing', async () => {
  const first = await startNodeProcess('n1')
  const join = `--cluster.join=127.0.0.1:${first.gossip.port}`
  const second = await startNodeProcess('n2', [join])
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgent(first.upstream, service)
  const { page } = await openDashboard(dashboardOf(first.admin))
  const notice = page.getByText('The history of n2 is missing')
  await page.getByText('History starts at').waitFor()
  expect(await notice.count()).toBe(0)
  second.program.child.kill('SIGKILL')
  await notice.waitFor({ timeout: 20_000 })
  const replacement = await startNodeProcess('n3', [join])
  const other = await openDashboard(dashboardOf(replacement.admin))
  await other.page.getByText('The history of n2 is missing').waitFor()
  expect(await other.page.locator('.plot rect').count()).toBe(3)
})

test('the token commands for signing in and getting started work after piko init', async () => {
  const directory = makeStateDir()
  const piko = `"${process.execPath}" ${resolve(BUNDLE)}`
  const run = async (command: string) => {
    const line = `cd ${directory} && ${command.replace('piko token', `${piko} token`)}`
    return (await new RunningProgram([], {}, ['sh', '-c', line]).ended).stdout.trim()
  }
  await run(`${piko} init --domain piko.example.com --email ops@example.com`)
  const node = await startServer([
    `--admin.auth.ecdsa-public-key-file=${directory}/piko/admin-public.pem`,
    `--upstream.auth.ecdsa-public-key-file=${directory}/piko/public.pem`,
    `--proxy.auth.ecdsa-public-key-file=${directory}/piko/public.pem`,
  ])
  const { page } = await openDashboard(dashboardOf(node.addresses.admin))
  const commands = page.locator('.command code', { hasText: 'token create' })
  await page.getByText('piko/admin.token').waitFor()
  await page.getByLabel('Token').fill(await run(await commands.innerText()))
  await page.getByLabel('Token').press('Enter')
  await commands.nth(1).waitFor()
  const [agentToken, clientToken] = await Promise.all(
    (await commands.allTextContents()).map(async (command) => run(`${command}; echo $TOKEN`)),
  )
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgent(node.addresses.upstream, service, { flags: [`--connect.token=${agentToken}`] })
  const headers = { 'x-piko-endpoint': ENDPOINT, authorization: `Bearer ${clientToken}` }
  expect((await send(node.addresses.proxy, { headers })).status).toBe(200)
})

test('no request fails when a node under load is drained from the dashboard', async () => {
  const nodes = (await startCluster(2, { flags: SECRET })) as [ClusterMember, ClusterMember]
  const [first, second] = nodes
  const service = await HttpService.start((_request, response) => void response.end('whole'))
  // The agent needs a way to the other node: without one, a drain can cost a request.
  const balancer = await startBalancer(() => nodes.map(({ addresses }) => addresses.upstream))
  await startAgent(balancer, service, { flags: ['--connect.tunnels', '2'] })
  await Promise.all(nodes.map(async ({ log }) => log.logged('upstream connected')))
  const { page } = await openDashboard(`${dashboardOf(second.addresses.admin)}#/nodes`)
  const card = page.locator('[data-node=n1]')
  await card.getByRole('button', { name: 'Drain' }).click()
  await page.getByRole('dialog', { name: 'Drain n1?' }).getByText('will go offline').waitFor()

  const load = new AbortController()
  const failures: number[] = []
  let count = 0
  const ask = async (node: ClusterMember): Promise<void> => {
    while (!load.signal.aborted) {
      const headers = { 'x-piko-endpoint': ENDPOINT }
      const { status } = await send(node.addresses.proxy, { headers })
      count += 1
      if (status !== 200) failures.push(status)
    }
  }
  const clients = [...nodes, ...nodes, ...nodes].map(ask)
  await page.getByRole('dialog').getByRole('button', { name: 'Drain' }).click()
  await card.getByText('Drained').waitFor()
  await first.log.logged('upstream disconnected')
  await card.locator('button:focus[aria-disabled=false]', { hasText: 'Undrain' }).press('Enter')
  await card.getByText('Active', { exact: true }).waitFor()
  load.abort()
  await Promise.all(clients)
  expect(failures).toEqual([])
  expect(count).toBeGreaterThan(10)
})

test('with admin auth, the dashboard asks for a token, reports an invalid one and respects read-only scope', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer([`--admin.auth.hmac-secret-key=${key.verifier}`])
  const { page } = await openDashboard(`${dashboardOf(node.addresses.admin)}#/nodes`)
  const field = page.getByLabel('Token')
  await field.fill('nonsense')
  await field.press('Enter')
  await page.getByText('Sign-in failed: invalid token').waitFor()
  const piko = { admin_scopes: ['device:read'], endpoints: 'none' }
  await field.fill(await signToken(key, { piko }))
  await field.press('Enter')
  await page.getByText('lacks the scope cluster:read').waitFor()
  await field.fill(await signToken(key, { piko: { admin: 'read' } }))
  await field.press('Enter')
  // The token reads, and does not write.
  await page.getByText('Read-only').waitFor()
  await page.getByText('Active', { exact: true }).waitFor()
  expect(await page.locator('main button').count()).toBe(0)
  await page.getByRole('button', { name: 'Sign out' }).click()
  await field.waitFor()
  expect(await page.evaluate('sessionStorage.length')).toBe(0)
  await field.fill(await signToken(key, { piko: { admin: 'write' } }))
  await field.press('Enter')
  await page.getByRole('button', { name: 'Drain' }).waitFor()
})

test('admin.ui=false disables the dashboard', async () => {
  const node = await startServer(['--admin.ui=false'])
  expect((await fetch(dashboardOf(node.addresses.admin))).status).toBe(404)
})

/** Runs a command line as an operator does. Killed after the test. */
function shell(command: string): RunningProgram {
  return new RunningProgram([], {}, ['sh', '-c', `exec ${command}`])
}

test('the Security page lists unauthenticated ports first', async () => {
  const node = await startServer(['--upstream.bind-addr=:0'])
  const { page } = await openDashboard(`${dashboardOf(node.addresses.admin)}#/security`)
  const first = page.locator('main section', { hasText: 'Port access' }).locator('li').first()
  expect(await first.innerText()).toMatch(/^upstream port[^]*no authentication$/)
  expect(await page.locator('main h2').first().innerText()).toBe('Port access')
})

test('an invalid stored access rule is shown as a problem, and the Access page gives the reason', async () => {
  const node = await startServer()
  // Without an endpoint, the overview shows the first steps.
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgent(node.addresses.upstream, service)
  const api = new ApiClient(node)
  await api.get('putAccessRule', { params: { name: 'old' }, body: { endpoint: 'a', allow: [] } })
  const { records } = await api.get('exportRecords', { body: {} })
  const record = records.find(({ kind }) => kind === 'access-rule')
  const old = { ...record, value: { ...record.value, endpoint: 'wiki, www' } }
  await api.get('importRecords', { body: { records: [old], overwrite: true } })
  const { page } = await openDashboard(dashboardOf(node.addresses.admin))
  await page.getByText('Access rule old is invalid and denies all requests.').click()
  const part = page.getByRole('row', { name: 'Invalid' })
  expect(await part.innerText()).toMatch(/old[^]*endpoint must not be a list/)
})

test('the Revoke button is only shown for certificates that have not expired', async () => {
  const node = await startServer()
  const { page } = await openDashboard(dashboardOf(node.addresses.admin))
  // No authority issues a certificate that has expired.
  const certificates = [
    { name: 'new.example', state: 'valid', expires: '2200-01-01T00:00:00Z' },
    { name: 'old.example', state: 'failing', expires: '2020-01-01T00:00:00Z' },
  ]
  const json = { directory: 'https://acme.example', certificates }
  await page.route('**/certificates', async (route) => route.fulfill({ json }))
  await page.getByRole('link', { name: 'Security' }).click()
  await page.getByRole('row', { name: 'new.example' }).getByText('Revoke').waitFor()
  expect(await page.getByRole('row', { name: 'old.example' }).innerText()).not.toContain('Revoke')
})

test('the dashboard is read-only on an unauthenticated admin port that is not bound to loopback', async () => {
  const node = await startServer(['--admin.bind-addr=:0'])
  const { page } = await openDashboard(`${dashboardOf(node.addresses.admin)}#/nodes`)
  expect(await page.getByText('Read-only').getAttribute('title')).toContain('admin.auth')
  expect(await page.getByRole('note').innerText()).toContain('piko server --dev')
  await page.getByText('Active', { exact: true }).waitFor()
  expect(await page.locator('main button').count()).toBe(0)
})

test.each([760, 1_280])(
  'a long value does not split the words of other columns at %i px',
  async (width) => {
    const node = await startServer(['--cluster.node-id=production1'])
    const headers = { 'x-piko-endpoint': 'e'.repeat(200) }
    await send(node.addresses.proxy, { path: `/${'long/'.repeat(200)}`, headers })
    const { page } = await openDashboard(`${dashboardOf(node.addresses.admin)}#/requests`)
    await page.setViewportSize({ width, height: 800 })
    const lineCounts = await page.locator('td[data-title=Time]').evaluate((time) =>
      [time, time.parentElement.lastElementChild].map((cell) => {
        const range = cell.ownerDocument.createRange()
        range.selectNodeContents(cell)
        return range.getClientRects().length
      }),
    )
    expect(lineCounts).toEqual([1, 1])
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width)
  },
)

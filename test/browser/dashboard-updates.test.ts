import { expect, onTestFinished, test } from 'vitest'
import { MuxSharedState } from '#io/mux/mux-connection.ts'
import { AGENT_HEADER, UPDATE_STATUS_HEADER } from '#core/protocol/piko-headers.ts'
import { ListenerTunnel } from '#sdk/tunnels/listener-tunnel.ts'
import { VERSION } from '#std/version.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { startMember } from '../support/piko/cluster.ts'
import { makeRelease } from '../support/piko/releases.ts'
import { FAILURE, startUpdatingAgent, STATUS } from '../support/piko/updating-agent.ts'
import { WAIT_TIMEOUT_MS } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Agent updates on the dashboard, in a real browser. */

skipTestsIf(whyNoChromium())

/** Opens a tunnel that announces any version. */
async function connectDevice({ addresses }, { name, version, status = null }) {
  const options = {
    url: `http://127.0.0.1:${addresses.upstream.port}`,
    endpointId: name,
    connectTimeoutMs: WAIT_TIMEOUT_MS,
    runtime: new MuxSharedState(),
    announcement: {
      [AGENT_HEADER]: `name="${name}", version="${version}"`,
      [UPDATE_STATUS_HEADER]: Buffer.from(JSON.stringify(status)).toString('base64url'),
    },
  }
  await new Promise((resolve, reject) => {
    const tunnel = new ListenerTunnel(options, {
      onConnected: resolve,
      onDisconnected: reject,
      onRejected: reject,
    })
    onTestFinished(() => tunnel.destroy())
    tunnel.start()
  })
}

test('the Updates page shows rollouts, versions, and each failure as text', async () => {
  const release = makeRelease()
  const node = await startMember('n1', [
    ...release.flags,
    '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
  ])
  const api = new ApiClient(node)
  await api.get('publishRelease', { body: { signature: await release.sign() } })
  await api.get('setRollout', { params: { group: 'canary' }, body: { percent: 10 } })
  const failure = { ...FAILURE, version: VERSION, message: `<img src=x>${'w'.repeat(180)}` }
  for (const device of [
    { name: 'pump-1', version: VERSION, status: STATUS },
    { name: 'pump-2', version: '0.1.0', status: { ...STATUS, check_error: 'HTTP 403' } },
    { name: 'pump-3', version: '0.1.0', status: { ...STATUS, failure } },
    { name: 'laptop', version: '0.1.0' },
  ])
    await connectDevice(node, device)

  const dashboard = await openDashboard(`http://127.0.0.1:${node.addresses.admin.port}/ui/#/agents`)
  const { page } = dashboard
  page.setDefaultTimeout(WAIT_TIMEOUT_MS)
  await page.getByText('Update failed', { exact: true }).waitFor()
  await page.getByRole('link', { name: 'Updates' }).click()
  const readTable = async (name) =>
    (await page.getByRole('table', { name }).locator('tbody').innerText())
      .replaceAll(/\s+/g, ' ')
      .trim()
  expect(await readTable('Rollouts')).toBe(
    'canary Degraded 1 failed, 1 with failing checks, 1 on an unknown build ' +
      `${VERSION} 10% 1 of 3 1 1 Pause`,
  )
  expect(await readTable('Need attention')).toBe('pump-2 canary Update checks fail HTTP 403')
  expect(await readTable('Versions')).toBe(
    `${VERSION} canary 1 0 0 0.1.0 No automatic updates 1 0 0 0.1.0 canary 2 0 1`,
  )
  expect(await readTable('Failed updates')).toBe(
    `pump-3 Online canary 0.1.0 → ${VERSION} not-connected ${failure.message}`,
  )
  expect(await dashboard.findAccessibilityFaults()).toEqual([])

  const getState = async () => (await api.get('listRollouts')).rollouts[0].state
  await page.getByRole('button', { name: 'Pause' }).click()
  await page.getByRole('button', { name: 'Resume' }).click()
  expect(await getState()).toBe('paused')
  await page.getByRole('dialog').getByRole('button', { name: 'Resume' }).click()
  await page.getByRole('button', { name: 'Pause' }).waitFor()
  expect(await getState()).toBe('active')

  await connectDevice(node, {
    name: 'eu',
    version: VERSION,
    status: { ...STATUS, group: 'canary-eu' },
  })
  await page.getByRole('link', { name: 'canary', exact: true }).first().click()
  await page.getByRole('button', { name: 'All 3' }).waitFor()
  await page.goBack()

  await page.setViewportSize({ width: 360, height: 800 })
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360)
  await page.getByRole('link', { name: 'pump-3' }).click()
  await page.getByText(`The update to ${VERSION} failed (not-connected).`).waitFor()
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360)
  expect(dashboard.faults).toEqual([])
})

test("the Updates page follows the status that a running agent's updater writes", async () => {
  const { addresses } = await startMember('n1')
  const flags = [`--connect.url=http://127.0.0.1:${addresses.upstream.port}`]
  const agent = startUpdatingAgent('pump-1', flags, { ...STATUS, failure: FAILURE })
  await agent.program.line(/connected/)
  const { page } = await openDashboard(`http://127.0.0.1:${addresses.admin.port}/ui/#/updates`)
  const failures = page.getByRole('table', { name: 'Failed updates' })
  expect(await failures.innerText()).toContain(FAILURE.message)
  agent.report(STATUS)
  await failures.waitFor({ state: 'detached' })
})

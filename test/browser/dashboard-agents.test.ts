import { expect, test } from 'vitest'
import { whyNoChromium } from '../support/browser.ts'
import { openDashboard } from '../support/dashboard-page.ts'
import { startEnrollingNode } from '../support/enrollment.ts'
import { PATIENCE_MS } from '../support/eventually.ts'
import { startServer } from '../support/piko.ts'
import { BUNDLE, RunningProgram } from '../support/running-program.ts'
import { listenOn } from '../support/sdk.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'
import { stateFolder } from '../support/state-folder.ts'

/** Agents on the dashboard, in a real browser. */

skipTestsIf(whyNoChromium())

const HOSTILE = `<img src=x onerror="document.title='taken over'">/?#`

async function openAgents({ addresses }) {
  const dashboard = await openDashboard(`http://127.0.0.1:${addresses.admin.port}/ui/#/agents`)
  dashboard.page.setDefaultTimeout(PATIENCE_MS)
  return dashboard
}

test('An agent is added with the command of the page, approved, removed and cleared', async () => {
  const dashboard = await openAgents(await startEnrollingNode())
  const { page } = dashboard
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  await page.getByText('No agent has connected yet.').waitFor()
  await button('Add an agent').click()
  await page.locator('[name=names]').fill('pump-*')
  await page.locator('[name=labels]').fill('fleet')
  await page.getByLabel('approval').check()
  await button('Make a join key').click()
  await page.getByRole('alert').getByText('Write labels as name=value').waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await page.locator('[name=labels]').fill('fleet=pumps, site = north 1')
  await page.keyboard.press('Enter')

  const command = await page.locator('.command code', { hasText: 'piko agent' }).textContent()
  const script = `exec ${command.replace(/^piko/, `"${process.execPath}" ${BUNDLE}`)}`
  const agent = new RunningProgram([], { HOME: stateFolder() }, ['sh', '-c', script])
  await page.getByText('pump-1 has enrolled.').waitFor()
  await page.keyboard.press('Escape')
  await page.locator('button:focus', { hasText: 'Add an agent' }).waitFor()
  await page.getByText('piko_join_').waitFor({ state: 'detached' })

  const row = page.locator('tbody tr')
  await button('Approve').click()
  await row.getByText('Online').waitFor()
  expect(await row.innerText()).toMatch(/fleet=pumps\s+site=north 1[^]*127\.0\.0\.1[^]*pump-1/)
  await page.emulateMedia({ colorScheme: 'dark' })
  expect(await dashboard.findAccessibilityFaults()).toEqual([])

  await button('Remove').click()
  await page.getByText('Remove pump-1?').waitFor()
  await page.keyboard.press('Enter')
  await row.getByText('Removed').waitFor()
  await agent.line(/removed/)
  await row.getByRole('link', { name: 'pump-1' }).first().click()
  await page.getByText('pump-1, pump-1--*').waitFor()
  await button('Clear').click()
  await button('Clear').click()
  await page.getByText('No agent has this name.').waitFor()
  expect(dashboard.faults).toEqual([])
})

test('What an agent claims stays text, and its label finds it and its endpoint', async () => {
  const node = await startServer()
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  await listenOn('shop', { url, name: HOSTILE, labels: { note: HOSTILE } })
  await listenOn('wiki', { url, name: 'other' })
  const { page, faults } = await openAgents(node)
  await page.setViewportSize({ width: 360, height: 800 })
  const label = page.getByRole('link', { name: `note=${HOSTILE}` })
  await page.getByRole('button', { name: 'Online 2' }).waitFor()
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360)
  await label.click()
  await page.getByRole('button', { name: 'Online 1' }).waitFor()
  expect(await page.getByRole('searchbox').inputValue()).toBe(`note=${HOSTILE}`)
  await page.getByRole('link', { name: HOSTILE, exact: true }).click()
  await page.getByText('it chose this name itself').waitFor()
  expect(await page.locator('img').count()).toBe(1)

  await page.getByRole('link', { name: 'Endpoints' }).click()
  await page.getByText('2 endpoints').waitFor()
  await label.click()
  await page.getByText('1 endpoint', { exact: true }).waitFor()

  // The node has no lasting storage.
  await page.getByRole('link', { name: 'Agents' }).click()
  await page.getByRole('button', { name: 'Add an agent' }).click()
  await page.locator('[name=names]').fill('pump-1')
  await page.keyboard.press('Enter')
  await page.getByRole('alert').getByText('state_dir').waitFor()
  expect(faults).toEqual([])
})

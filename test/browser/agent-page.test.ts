import { expect, test } from 'vitest'
import { whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { post, startInspected } from '../support/piko/inspected-agent.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoChromium())

test("the agent's web page shows bodies as text, copies a request and replays it", async () => {
  const agent = await startInspected()
  const dashboard = await openDashboard(agent.url)
  const { page } = dashboard
  await page.getByText('No requests yet').waitFor()
  const body = '{"id":1234567890123456789,"note":"<img src=x>"}'
  await post(agent, body)
  await page.getByRole('button', { name: 'POST /orders?id=7' }).click()
  await page.getByText('"id": 1234567890123456789').waitFor()
  await page.getByText('done', { exact: true }).waitFor()
  expect(await page.locator('main img').count()).toBe(0)
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await page.getByRole('button', { name: 'Copy as curl' }).click()
  await page.getByText('Copied without these hidden headers: authorization').waitFor()
  expect(await page.evaluate('navigator.clipboard.readText()')).toContain(`--data-raw '${body}'`)
  await page.getByRole('button', { name: 'Send again' }).click()
  await page.getByText('Sent again from this page').waitFor()
  expect(agent.bodies).toEqual([body, body])
  await post(agent, 'x'.repeat(70_000))
  await expect.poll(async () => page.getByText('POST /orders').count()).toBe(3)
  await page.getByText('POST /orders').first().click()
  await page.getByText('Request body – truncated').waitFor()
  await page.getByText('cannot be sent again: its body was too long').waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  expect(dashboard.faults).toEqual([])
})

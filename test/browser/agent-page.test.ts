import { expect, test } from 'vitest'
import { whyNoChromium } from '../support/browser.ts'
import { openDashboard } from '../support/dashboard-page.ts'
import { post, startInspected } from '../support/inspected-agent.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'

skipTestsIf(whyNoChromium())

test("the agent's web page shows a request and can replay it", async () => {
  const agent = await startInspected()
  const dashboard = await openDashboard(agent.url)
  const { page } = dashboard
  await page.getByText('No requests yet').waitFor()
  await post(agent, 'two pizzas')
  await page.getByRole('button', { name: 'POST /orders?id=7' }).click()
  await page.getByRole('button', { name: 'Send again' }).click()
  await page.getByText('Sent again from this page').waitFor()
  expect(agent.bodies).toEqual(['two pizzas', 'two pizzas'])
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  expect(dashboard.faults).toEqual([])
})

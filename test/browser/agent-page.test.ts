import { expect, test } from 'vitest'
import { openRequest, responseTo, send } from '../support/http/http-client.ts'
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
  await expect.poll(() => agent.bodies).toEqual([body, body])
  await post(agent, 'x'.repeat(70_000))
  await expect.poll(async () => page.getByRole('button', { name: 'POST /orders' }).count()).toBe(3)
  await page.getByRole('button', { name: 'POST /orders' }).first().click()
  await page.getByText('Request body – truncated').waitFor()
  await page.getByText('cannot be sent again: its body was too long').waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  expect(dashboard.faults).toEqual([])
})

test("the agent's web page shows a pending form, filters requests and replays an edit", async () => {
  const agent = await startInspected()
  await post(agent, 'other')
  const headers = { 'content-type': 'application/x-www-form-urlencoded' }
  const request = openRequest(agent.node.addresses.proxy, { method: 'POST', path: '/sms', headers })
  request.write('From=%2B1555')
  const dashboard = await openDashboard(agent.url)
  const { page } = dashboard
  await page.getByText('Pending').waitFor()
  await page.getByRole('searchbox').fill('post -2xx')
  await page.getByText('1 of 2 requests').waitFor()
  await page.getByRole('button', { name: 'POST /sms' }).click()
  await page.getByText('From: +1555').waitFor()
  await responseTo(request.end('&Body=a+b\r\n'))
  await page.getByText('Body: a b').waitFor()
  await page.getByRole('button', { name: 'Edit and replay' }).click()
  await page.locator('[name=body]').fill('Body=é\n')
  await page.getByLabel('Path').fill('sms')
  await page.getByRole('button', { name: 'Send', exact: true }).click()
  await page.getByText('The path must start with /').waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await page.getByLabel('Path').fill('/v2/sms')
  await page.getByRole('button', { name: 'Send', exact: true }).click()
  await page.getByText('Edited and sent from this page').waitFor()
  await expect
    .poll(() => [agent.service.requests.at(-1).url, agent.bodies.at(-1)])
    .toEqual(['/v2/sms', 'Body=é\r\n'])
})

test('an edit outlives the eviction of its request, and keeps mixed line breaks', async () => {
  const agent = await startInspected()
  const body = '--b\r\n\r\nOLD\r\n--b\r\n\r\nl1\nl2\r\r\n--b--\r\n'
  await post(agent, body)
  const { page } = await openDashboard(agent.url)
  await page.getByRole('button', { name: 'POST /orders' }).click()
  await page.getByRole('button', { name: 'Edit and replay' }).click()
  const editor = page.locator('[name=body]')
  await editor.fill((await editor.inputValue()).replace('OLD', 'NEW'))
  for (let i = 0; i < 100; i++) await send(agent.node.addresses.proxy, { path: `/poll/${i}` })
  await page.getByText('/poll/99').waitFor()
  expect(await page.locator('dialog:modal').count()).toBe(1)
  await page.getByRole('button', { name: 'Send', exact: true }).click()
  await expect.poll(() => agent.bodies.at(-1)).toBe(body.replace('OLD', 'NEW'))
})

test('details are beside the list or below their row, and the keyboard reaches them', async () => {
  const agent = await startInspected()
  await post(agent, 'x'.repeat(300))
  const { page } = await openDashboard(agent.url)
  await page.getByText('300 B in, 4 B out').waitFor()
  await page.getByRole('button', { name: 'POST /orders' }).press('Enter')
  const measure = async (width) => {
    await page.setViewportSize({ width, height: 800 })
    return Promise.all(
      ['.requests tbody tr', '.opened td'].map(async (css) =>
        page.locator(css).first().boundingBox(),
      ),
    )
  }
  const [phoneRow, phoneDetails] = await measure(375)
  expect(phoneDetails.y).toBeGreaterThan(phoneRow.y)
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(375)
  const [row, details] = await measure(1_280)
  expect(details.x).toBeGreaterThan(row.x + row.width)
  const replay = page.getByRole('button', { name: 'Send again' })
  await replay.press('Enter')
  await page.locator('tr', { hasText: 'Sent again' }).locator(':focus').waitFor()
  await page.keyboard.press('Tab')
  expect(await replay.and(page.locator(':focus')).count()).toBe(1)
})

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { HTPASSWD } from '../support/auth/htpasswd.ts'
import { HttpService } from '../support/http/http-service.ts'
import { startAgentOf, startServer } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

skipTestsIf(whyNoChromium())

const HTML = 'demo-<img src=x>'

test('the dashboard shows what is public, and which credential an endpoint takes', async () => {
  const users = join(makeStateDir(), 'htpasswd')
  writeFileSync(users, HTPASSWD.bob)
  const proxy = {
    auth: { hmac_secret_key: 'a-secret-of-at-least-thirty-two-bytes' },
    hosts: [{ host: 'docs.example.com', endpoint: 'wiki' }],
    tcp_ports: [{ bind_addr: '127.0.0.1:0', endpoint: 'db', public: true }],
    access: [
      { endpoint: 'wiki', path: '/health', allow: ['public'] },
      { endpoint: 'wiki', allow: ['basic'], users_file: users },
      { endpoint: 'demo-*', allow: ['public'] },
      { endpoint: 'demo-secret', allow: ['token'] },
      { endpoint: 'office', allow: ['public'], networks: ['10.0.0.0/8'] },
    ],
  }
  const { addresses } = await startServer([], JSON.stringify({ proxy }))
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgentOf(addresses.upstream, service, { endpointIds: ['wiki', 'db', 'office', HTML] })
  const url = `http://127.0.0.1:${addresses.admin.port}/ui/#`
  const dashboard = await openDashboard(`${url}/access`)
  const { page } = dashboard
  const table = page.getByRole('table', { name: 'Reachable without credentials' })
  await table.getByRole('link', { name: HTML }).waitFor()
  expect(await table.innerText()).toMatch(/TCP port \d+: anyone[^]*from 10.0.0.0\/8[^]*\/health/)
  await page.getByRole('row', { name: /demo-secret.*Never applies/ }).waitFor()
  await page.getByRole('table', { name: 'TCP ports' }).getByText('Everyone').waitFor()
  expect(await page.locator('main img').count()).toBe(0)
  expect(await dashboard.findAccessibilityFaults()).toEqual([])

  await table.getByRole('link', { name: 'wiki' }).click()
  await page.getByRole('link', { name: 'http://docs.example.com' }).waitFor()
  await page.getByText('Other paths: callers with a password').waitFor()
  await page.getByText(/^curl http:\/\/docs.example.com:\d+ -u USERNAME$/).waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await page.goto(`${url}/endpoints/db`)
  await page.getByText(/TCP port \d+: anyone/).waitFor()
  await page.getByText('Bearer $TOKEN').waitFor()
  await page.goto(`${url}/endpoints/office`)
  await page.getByText(/^curl http:\/\/office.localhost:\d+$/).waitFor()

  await page.goto(`${url}/security`)
  await page
    .locator('.ports')
    .getByText(/TCP port \d+/)
    .waitFor()
  expect(dashboard.faults).toEqual([])
})

test('"Test a path" takes the path of a whole URL, without the prefix that its host strips', async () => {
  const proxy = {
    hosts: [{ host: 'example.com', path: '/wiki', strip_path: true, endpoint: 'wiki' }],
    access: [{ endpoint: 'wiki', path: '/admin', allow: [] }],
  }
  const { addresses } = await startServer([], JSON.stringify({ proxy }))
  const service = await HttpService.start((_request, response) => void response.end())
  await startAgentOf(addresses.upstream, service, { endpointIds: ['wiki'] })
  const { page } = await openDashboard(
    `http://127.0.0.1:${addresses.admin.port}/ui/#/endpoints/wiki`,
  )
  const ownUrl = await page.locator('.endpoint-urls a').first().innerText()
  for (const [input, result] of [
    ['https://other.example/admin/a', '/admin/a allows nobody'],
    [`${ownUrl.replace(/\/$/, '')}/admin/b`, '/admin/b allows nobody'],
    ['about', '/about allows everybody'],
  ]) {
    await page.getByLabel('Test a path').fill(input)
    await page.keyboard.press('Enter')
    await expect.poll(async () => page.locator('.question > span').innerText()).toContain(result)
  }
})

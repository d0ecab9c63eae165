import { expect, test } from 'vitest'
import { whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { startEnrollingNode } from '../support/piko/enrollment.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Questions that stay open while another operator replaces their object, in a real browser. */

skipTestsIf(whyNoChromium())

const params = { id: 'shop' }
const putTenant = ['putTenant', { params, body: {} }]
const service = { via: 'site', target: '127.0.0.1:1', protocol: 'tcp' }
const putService = ['putService', { params, body: service }]
const revoke = ['revokeTokens', { body: { sub: 'x' } }]
const block = ['blockEndpoint', { params, body: { for: '24h' } }]
const capture = ['startCapture', { params, body: { for: '5m' } }]
const stopCapture = ['stopCapture', { params }]
const putRule = (networks) => [
  'putAccessRule',
  { params: { name: 'shop' }, body: { endpoint: 'shop', allow: ['public'], networks } },
]

test.each([
  ['tenants', 'Delete', [putTenant], [['deleteTenant', { params }], putTenant]],
  ['services', 'Delete', [putService], [['deleteService', { params }], putService]],
  ['access', 'Delete', [putRule(['10.0.0.0/8'])], [putRule(['10.1.0.0/16'])]],
  ['security', 'Restore', [revoke], [revoke]],
  ['endpoints/shop', 'Unblock', [block], [block]],
  ['endpoints/shop', 'Block', [putService], [block]],
  ['endpoints/shop/capture', 'Delete', [capture], [stopCapture, capture]],
  ['endpoints/shop/capture', 'Capture again', [capture, stopCapture], [capture, stopCapture]],
])('%s: a stale "%s" question changes nothing', async (route, name, before, meanwhile) => {
  const { api, addresses } = await startEnrollingNode()
  for (const call of before) await api.get(...call)
  const { page } = await openDashboard(`http://127.0.0.1:${addresses.admin.port}/ui/#/${route}`)
  const dialog = page.getByRole('dialog')
  await page.getByRole('button', { name, exact: true }).click()
  await dialog.waitFor()
  if (route === 'access') await dialog.getByRole('region', { name: 'Effect' }).waitFor()
  for (const call of meanwhile) await api.get(...call)

  const writes = []
  page.on('request', (request) => request.method() !== 'GET' && writes.push(request.url()))
  await dialog.getByRole('button', { name }).click()
  await dialog.getByRole('alert').getByText('changed or deleted').waitFor()
  expect(writes).toEqual([])

  // A new question acts on the current version.
  const next = name === 'Block' ? 'Unblock' : name
  await page.reload()
  await page.getByRole('button', { name: next, exact: true }).click()
  if (route === 'access') await dialog.getByRole('region', { name: 'Effect' }).waitFor()
  await dialog.getByRole('button', { name: next }).click()
  await dialog.waitFor({ state: 'detached' })
})

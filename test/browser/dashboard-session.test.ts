import { expect, test } from 'vitest'
import { ApiClient } from '../support/admin/api-client.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'
import { send } from '../support/http/http-client.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { startEnrollingNode } from '../support/piko/enrollment.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Signing in and out of the dashboard with tokens, in a real browser. */

skipTestsIf(whyNoChromium())

const key = makeSigningKey('HS256')
const makeToken = async (jti: string) => signToken(key, { jti, piko: { admin: 'write' } })

async function start(route: string) {
  const node = await startEnrollingNode('n1', [`--admin.auth.hmac-secret-key=${key.verifier}`])
  const api = new ApiClient(node, { authorization: `Bearer ${await makeToken('test')}` })
  const dashboard = await openDashboard(
    `http://127.0.0.1:${node.addresses.admin.port}/ui/#/${route}`,
  )
  const signIn = async (token: string) => {
    await dashboard.page.getByLabel('Token', { exact: true }).fill(token)
    await dashboard.page.keyboard.press('Enter')
  }
  return { ...dashboard, node, api, signIn }
}

test('the input of a form survives the end of its token', async () => {
  const { page, api, signIn, faults } = await start('agents')
  await api.get('createTenant', { body: { id: 'acme' } })
  await signIn(await makeToken('first'))
  await page.getByRole('button', { name: 'Add an agent' }).click()
  await page.locator('[name=tenant]').selectOption('acme')
  await page.locator('[name=names]').fill('pump-17')
  await api.get('revokeTokens', { body: { jti: 'first' } })
  await page.keyboard.press('Enter')
  await page.getByRole('dialog').waitFor({ state: 'hidden' })
  await signIn(await makeToken('second'))
  await page.getByRole('button', { name: 'Create join key' }).click()
  await page.getByText('piko_join_').waitFor()
  const { join_keys: keys } = await api.get('listJoinKeys')
  expect(keys).toMatchObject([{ names: 'pump-17', tenant_id: 'acme' }])
  expect(faults).toEqual([])
})

test('signing out clears the page without a network, and a malformed token brings nothing back', async () => {
  const { page, node, signIn, faults } = await start('requests')
  await send(node.addresses.proxy, { path: '/private', headers: { 'x-piko-endpoint': 'shop' } })
  await signIn(await makeToken('first'))
  await page.getByText('GET /private').waitFor()
  await page.context().setOffline(true)
  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.getByRole('heading', { name: 'Sign in' }).waitFor()
  await signIn(await makeToken('second'))
  await page.getByText('Sign-in failed: the node is not responding').waitFor()
  expect(await page.content()).not.toMatch(/private|Save as HAR/)

  await signIn('eyJhbGci…')
  await page.getByText('Sign-in failed: invalid token').waitFor()
  await page.context().setOffline(false)
  await page.reload()
  await page.getByText('Sign-in failed: invalid token').waitFor()
  await signIn(await makeToken('second'))
  await page.getByText('GET /private').waitFor()
  expect(faults).toEqual([])
})

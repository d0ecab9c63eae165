import { expect, test } from 'vitest'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { confirm, openDashboard } from '../support/pages/dashboard-page.ts'
import { startEnrollingNode } from '../support/piko/enrollment.ts'
import { listenOn } from '../support/piko/sdk.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** The dashboard's Security page, in a real browser. */

skipTestsIf(whyNoChromium())

test("a token is revoked from its tunnel's row or from Security, and restored", async () => {
  const key = makeSigningKey('HS256')
  const node = await startEnrollingNode('n1', [`--upstream.auth.hmac-secret-key=${key.verifier}`])
  for (const name of ['a', 'b']) {
    const token = await signToken(key, { sub: `user-${name}`, jti: `token-${name}` })
    await listenOn('shop', { url: node.url, token, name })
  }
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/#`
  const dashboard = await openDashboard(`${url}/endpoints/shop`)
  const { page } = dashboard
  const dialog = page.getByRole('dialog')
  const revoke = async (command: string) => {
    expect(await dialog.locator('.command code').textContent()).toBe(command)
    await dialog.getByRole('button', { name: 'Revoke' }).click()
    await dialog.getByText('This closed 1 tunnel.').waitFor()
    await dialog.getByRole('button', { name: 'Done' }).click()
  }
  await page.getByRole('row', { name: 'token-b' }).getByText('Revoke token').click()
  await revoke('piko token revoke --jti token-b')

  await page.getByRole('link', { name: 'Security' }).click()
  await page.getByRole('button', { name: 'Revoke a token' }).click()
  await dialog.getByLabel('Subject').fill('user-a')
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await revoke('piko token revoke --sub user-a')
  await page.getByText('sub:user-a').waitFor()
  await confirm(page, 'Restore')
  await dialog.waitFor({ state: 'detached' })
  expect((await node.api.get('listRevocations')).revocations).toHaveLength(1)
  expect(dashboard.faults).toEqual([])
})

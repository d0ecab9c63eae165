import { expect, test } from 'vitest'
import { KeyServer } from '../support/auth/key-server.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { startEnrollingNode } from '../support/piko/enrollment.ts'
import { startServer } from '../support/piko/piko.ts'
import { listenOn } from '../support/piko/sdk.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { TestCa } from '../support/tls/certificates.ts'

/** The dashboard's Security page, in a real browser. */

skipTestsIf(whyNoChromium())

test("a token is revoked from its tunnel's row or from Security, and restored", async () => {
  const key = makeSigningKey('HS256')
  const node = await startEnrollingNode('n1', [`--upstream.auth.hmac-secret-key=${key.verifier}`])
  for (const name of ['a', 'b']) {
    const token = await signToken(key, { sub: `user-${name}`, jti: `token-${name}` })
    const listener = await listenOn('shop', { url: node.url, token, name })
    // The node refuses the listener once its token is revoked.
    listener.on('error', () => {})
  }
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/#`
  const dashboard = await openDashboard(`${url}/endpoints/shop`)
  const { page } = dashboard
  const dialog = page.getByRole('dialog')
  const revoke = async (command: string) => {
    await dialog.getByLabel('Tenant').fill('*')
    await dialog.getByRole('button', { name: 'Preview' }).click()
    await dialog.getByText('No tenant: 1 tunnel of shop').waitFor()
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
  await page.getByRole('listitem').filter({ hasText: 'sub:user-a' }).getByText('Restore').click()
  await dialog.getByRole('button', { name: 'Restore' }).click()
  await dialog.waitFor({ state: 'detached' })
  const { revocations } = await node.api.get('listRevocations')
  expect(revocations).toMatchObject([{ id: 'jti:token-b' }])
  expect(dashboard.faults).toEqual([])
})

test('a closed dialog leaves the page at once, and does not close the next one', async () => {
  const { addresses } = await startServer()
  const { page } = await openDashboard(`http://127.0.0.1:${addresses.admin.port}/ui/#/security`)
  const opener = page.getByRole('button', { name: 'Revoke a token' })
  await opener.click()
  await page.getByRole('dialog').waitFor()
  // Both clicks happen before the next frame, in which the browser fires the `close` event.
  const isClosedDialogLeft = await opener.evaluate(async (button) => {
    const dialog = document.querySelector('dialog')
    const closed = new Promise((resolve) => dialog.addEventListener('close', resolve))
    dialog.querySelector('.actions button').click()
    await Promise.resolve()
    const { isConnected } = dialog
    button.click()
    await closed
    return isConnected
  })
  expect(isClosedDialogLeft).toBe(false)
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click()
  await opener.and(page.locator(':focus')).waitFor()
})

test('a revocation covers every tenant only by choice, after listing its tunnels', async () => {
  const key = makeSigningKey('HS256')
  const node = await startEnrollingNode('n1', [`--upstream.auth.hmac-secret-key=${key.verifier}`])
  const connect = async (endpoint, sub, tenantId) => {
    const token = await signToken(key, { sub, piko: { tenant_id: tenantId } })
    const listener = await listenOn(endpoint, { url: node.url, token, tenantId })
    listener.on('error', () => {})
  }
  for (const id of ['acme', 'globex']) await node.api.get('putTenant', { params: { id }, body: {} })
  await connect('gw', 'gateway')
  await connect('gw', 'gateway', 'acme')
  await connect('other', 'gateway-2', 'acme')
  const url = `http://127.0.0.1:${node.addresses.admin.port}/ui/#/endpoints/gw`
  const dashboard = await openDashboard(url)
  const { page } = dashboard
  const dialog = page.getByRole('dialog')
  const effect = dialog.getByRole('region', { name: 'Effect' })
  const press = async (name) => dialog.getByRole('button', { name }).click()
  await page.getByRole('button', { name: 'Revoke token' }).click()
  await dialog.locator('[type=submit]').click()
  expect(await dialog.getByLabel('Tenant').and(page.locator(':invalid')).count()).toBe(1)

  await dialog.getByLabel('Tenant').fill('acme')
  await press('Preview')
  await effect.getByText('Tenant acme: 1 tunnel of gw').waitFor()
  expect(await effect.innerText()).not.toMatch(/No tenant|every tenant/)

  await dialog.getByLabel('Tenant').fill('*')
  await press('Preview')
  await effect.getByText('the subject "gateway" in every tenant').waitFor()
  expect(await effect.innerText()).toContain(
    'No tenant: 1 tunnel of gw\nTenant acme: 1 tunnel of gw\n',
  )
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await connect('late', 'gateway', 'globex')
  await press('Revoke')
  await dialog.getByText('the effect has changed').waitFor()
  await effect.getByText('Tenant globex: 1 tunnel of late').waitFor()
  expect((await node.api.get('listRevocations')).revocations).toEqual([])
  await press('Revoke')
  await dialog.getByText('This closed 3 tunnels.').waitFor()
})

test("the page shows a port's certificate, and whether each key set has loaded", async () => {
  const [working, broken] = [await KeyServer.start(), await KeyServer.start()]
  working.serve({ a: makeSigningKey('ES256'), b: makeSigningKey('ES256') })
  broken.say('', 500)
  const { cert, key } = new TestCa().issue({ daysLeft: 20 })
  const { addresses } = await startServer([
    `--proxy.tls.cert=${cert}`,
    `--proxy.tls.key=${key}`,
    `--proxy.auth.jwks.endpoint=${working.url}`,
    `--upstream.auth.jwks.endpoint=${broken.url}`,
  ])
  const { page } = await openDashboard(`http://127.0.0.1:${addresses.admin.port}/ui/#/security`)
  const item = (hasText: string | RegExp) => page.getByRole('listitem').filter({ hasText })
  await item(/^proxy port.*expires in (19|20) d/).waitFor()
  await item(working.url.href).getByText('2 keys').waitFor()
  expect(await item(broken.url.href).innerText()).toContain('failed to load')
})

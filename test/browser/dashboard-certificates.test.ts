import { expect, test } from 'vitest'
import { ApiClient } from '../support/admin/api-client.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { confirm, openDashboard } from '../support/pages/dashboard-page.ts'
import { startServer } from '../support/piko/piko.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { Pebble, PEBBLE_SKIP_REASON } from '../support/tls/pebble.ts'
import { CLUSTER_SECRET_FLAG } from '../support/tls/tls-setup.ts'

/** Automatic certificates on the dashboard, with a real browser and a real ACME server. */

skipTestsIf(whyNoChromium() ?? PEBBLE_SKIP_REASON)

test('a certificate is listed and revoked, and the ACME account is replaced', async () => {
  const pebble = await Pebble.start()
  const node = await startServer([
    `--acme.directory=${pebble.directory}`,
    `--acme.root-cas=${pebble.directoryCa}`,
    `--acme.resolver=${pebble.dnsServer}`,
    `--acme.dns.hook=${pebble.hook}`,
    '--acme.dns.delay=0',
    `--state-dir=${makeStateDir()}`,
    '--proxy.public-url=https://*.piko.test',
    '--proxy.tls.acme',
    CLUSTER_SECRET_FLAG,
  ])
  const getStatus = async () => new ApiClient(node).get('listCertificates')
  await expect.poll(getStatus).toMatchObject({ certificates: [{ state: 'valid' }] })
  const dashboard = await openDashboard(
    `http://127.0.0.1:${node.addresses.admin.port}/ui/#/security`,
  )
  const { page } = dashboard
  await page.getByRole('row', { name: '*.piko.test valid' }).waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await confirm(page, 'Revoke')
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  expect(pebble.requests.filter(({ resource }) => resource === 'revoke-cert')).not.toEqual([])

  const { account_url: oldUrl } = await getStatus()
  await confirm(page, 'New account')
  await page.getByText('A new ACME account was created.').waitFor()
  expect((await getStatus()).account_url).not.toBe(oldUrl)
  expect(dashboard.faults).toEqual([])
})

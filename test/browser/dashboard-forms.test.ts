import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect, test } from 'vitest'
import { freePorts } from '../../benchmarks/free-ports.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { openDashboard } from '../support/pages/dashboard-page.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { ENDPOINT, startAgent, startServer } from '../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { startServing } from '../support/piko/sdk.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'

/** Editing on the dashboard, in a real browser. */

skipTestsIf(whyNoChromium())

const MARKUP = `--it's $(echo a) <img src=x>`
const key = makeSigningKey('HS256')
const auth = { hmac_secret_key: key.verifier }

async function start(route, config) {
  const directory = makeStateDir()
  const node = await startServer(
    ['--state-dir', directory],
    JSON.stringify({ admin: { auth }, ...config }),
  )
  const url = `http://127.0.0.1:${node.addresses.admin.port}`
  const dashboard = await openDashboard(`${url}/ui/#/${route}`)
  const { page } = dashboard
  const dialog = page.getByRole('dialog')
  const signIn = async (admin) => {
    const token = await signToken(key, { piko: { admin } })
    await page.getByLabel('Token').fill(token)
    await page.keyboard.press('Enter')
    return token
  }
  const token = await signIn('write')
  const writes = []
  page.on('request', (request) => request.method() !== 'GET' && writes.push(request))
  const press = async (name, scope = page) =>
    scope.getByRole('button', { name, exact: true }).press('Enter')
  return {
    ...dashboard,
    node,
    directory,
    dialog,
    press,
    api: new ApiClient(node, { authorization: `Bearer ${token}` }),
    row: (name) => page.getByRole('row', { name }),
    fill: async (label, text) => dialog.getByLabel(label, { exact: true }).fill(text),
    command: async () => dialog.locator('.command code').first().textContent(),
    submit: async (name) => {
      await press(name)
      await dialog.waitFor({ state: 'detached' })
    },
    run: async (command, env = {}) => {
      const piko = `piko() { "${process.execPath}" "${resolve(BUNDLE)}" "$@"; }`
      const shell = ['sh', '-c', `${piko}; cd "${directory}"; ${command}`]
      const variables = { PIKO_ADMIN_URL: url, PIKO_ADMIN_TOKEN: token, ...env }
      const { code, stdout, stderr } = await new RunningProgram([], variables, shell).ended
      expect(code, `${command}: ${stderr}`).toBe(0)
      return stdout
    },
    /** Switches to a read-only token, and repeats with it every write that the forms sent. */
    async expectReadOnly(rowsByRoute) {
      await press('Sign out')
      const headers = {
        authorization: `Bearer ${await signIn('read')}`,
        'content-type': 'application/json',
      }
      await page.getByText('Read-only', { exact: true }).waitFor()
      for (const [path, name] of Object.entries(rowsByRoute)) {
        await page.goto(`${url}/ui/#/${path}`)
        await page.getByRole('row', { name }).first().waitFor()
        expect(
          await page.getByRole('button', { name: /^(Add|Edit|Delete|Open|Close)/ }).count(),
        ).toBe(0)
      }
      for (const write of writes) {
        const request = { method: write.method(), body: write.postData(), headers }
        expect((await fetch(write.url(), request)).status).toBe(403)
      }
      expect(dashboard.faults).toEqual([])
    },
  }
}

test('rules are previewed, saved and deleted, and a port is opened for an hour', async () => {
  const { port } = await freePorts('port')
  const ui = await start(`endpoints/${ENDPOINT}`, {
    // Strict mode would refuse a TCP port for this HTTP listener.
    proxy: { auth, forwarded: 'replace', tcp_port_range: `${port}-${port}` },
  })
  const { node, api, page, dialog, press, submit, fill, row, command, run } = ui
  await startAgent(node.addresses.upstream, await HttpService.start((_, out) => void out.end()))
  const status = async (path) =>
    (await send(node.addresses.proxy, { path, headers: { 'x-piko-endpoint': ENDPOINT } })).status
  const setBase = async (allow) =>
    api.get('putAccessRule', { params: { name: 'base' }, body: { endpoint: ENDPOINT, allow } })
  const effect = dialog.getByRole('region', { name: 'Effect' })

  await press('Open a TCP port')
  await press('Open port')
  await dialog.getByRole('alert').getByText('Either enter').waitFor()
  await fill('Allowed IP addresses', '127.0.0.1, 10.0.0.0/8')
  const openCommand = await command()
  await press('Open port')
  await dialog.getByText(`127.0.0.1:${port}`).waitFor()
  await submit('Done')
  const [{ until }] = (await api.get('listPorts')).ports
  expect((Date.parse(until) - Date.now()) / 3_600_000).toBeCloseTo(1, 1)
  const second = await freePorts('port')
  const { addresses } = await startServer([`--proxy.tcp-port-range=${second.port}-${second.port}`])
  await run(`${openCommand} --url http://127.0.0.1:${addresses.admin.port}`)

  // With the keyboard alone. The suggested name has to sort before "base".
  await setBase([])
  await press('Add rule')
  await dialog.locator('input:focus').waitFor()
  for (const name of ['Tab', '/', 'd', 'Tab', 'Space', 'Enter']) await page.keyboard.press(name)
  await effect.getByText('overrides a stricter rule').waitFor()
  expect(await ui.findAccessibilityFaults()).toEqual([])
  expect(await page.getByText('not saved your last change').count()).toBe(0)
  await setBase(['token'])
  for (const name of ['Tab', 'Tab', 'Enter']) await page.keyboard.press(name)
  await dialog.getByText('the effect has changed').waitFor()
  expect(await status('/d')).toBe(401)
  await submit('Save rule')
  expect(await page.locator(':focus').innerText()).toBe('Add rule')
  expect([await status('/d'), await status('/')]).toEqual([200, 401])
  await press('Delete', row(`0-${ENDPOINT}-d`))
  await effect.getByText('fall back to').waitFor()
  await submit('Delete rule')
  expect(await status('/d')).toBe(401)

  await press('Add rule')
  await fill('Path', '/f')
  await fill('Rule name', 'base')
  await press('Preview')
  await dialog.getByText('A rule named "base" exists').waitFor()
  await fill('Rule name', 'a-forward')
  await press('Preview')
  await effect.waitFor()
  await dialog.getByLabel('Ask an auth server').check()
  await effect.waitFor({ state: 'detached' })
  await dialog.locator('summary').press('Enter')
  const FORWARD_URL = 'http://127.0.0.1:1/?key=hunter2'
  await fill('forward_url', FORWARD_URL)
  await fill('claims', `groups: ${MARKUP}\ngroups: b`)
  await press('Preview')
  await effect.waitFor()
  const setCommand = await command()
  expect(setCommand).not.toContain('hunter2')
  expect(await dialog.locator('img').count()).toBe(0)
  await submit('Save rule')
  await press('Edit', row('a-forward'))
  await dialog.locator('summary').press('Enter')
  await fill('rate', '5/s')
  // A poll renders the page again, which must keep the input.
  await page.waitForResponse('**/cluster')
  await press('Preview')
  const updateCommand = await command()
  await submit('Save rule')
  expect(await run(updateCommand)).toContain('unchanged')
  expect(await run(`${setCommand} --rate 5/s`, { FORWARD_URL })).toContain('unchanged')

  await press('Edit', row(/\bbase\b/))
  await dialog.getByLabel('Callers with a token').uncheck()
  await run(await command())
  expect(await status('/')).toBe(403)
  await page.keyboard.press('Escape')
  await ui.expectReadOnly({ [`endpoints/${ENDPOINT}`]: 'a-forward' })
})

test('tenants and network services are created, changed and deleted', async () => {
  const ui = await start('tenants', { upstream: { auth, tenants: [{ id: 'fixed' }] } })
  const { node, api, page, dialog, press, submit, fill, row, command, run } = ui
  await row('fixed').getByText('Config file, read-only').waitFor()
  await press('Add tenant')
  await fill('Tenant name', 'fixed')
  await dialog.getByLabel('Public key').press('/')
  expect(await dialog.getByLabel('Public key').inputValue()).toBe('/')
  await fill('Public key', '')
  await fill('Domains', 'acme.test')
  await press('Create tenant')
  await dialog.getByText('The tenant "fixed" already exists.').waitFor()
  await fill('Tenant name', 'acme')
  const createCommand = await command()
  await press('Create tenant')
  await dialog.getByText('The tenant is created.').waitFor()
  const [, tokenCommand] = await dialog.locator('.command code').allTextContents()
  writeFileSync(`${ui.directory}/signing.pem`, `${key.verifier}\n`)
  await submit('Done')
  await press('Edit', row('acme.test'))
  await fill('Endpoint limit', '5')
  await fill('Domains', '')
  const updateCommand = await command()
  await submit('Save tenant')
  await row('5 endpoints').waitFor()
  expect(await ui.findAccessibilityFaults()).toEqual([])
  const token = (await run(tokenCommand)).trim()
  const upstream = `http://127.0.0.1:${node.addresses.upstream.port}`
  const listener = await startServing(upstream, () => new Response(), { tenantId: 'acme', token })
  await listener.close()
  const getTenant = async () => ({
    ...(await api.get('getTenant', { params: { id: 'acme' } })),
    since: '',
  })
  const tenant = await getTenant()
  await press('Delete', row('acme'))
  await submit('Delete tenant')
  await run(`${createCommand} && ${updateCommand}`)
  expect(await getTenant()).toEqual(tenant)
  await press('Add tenant')
  await fill('Tenant name', 'globex')
  await dialog.locator('summary').press('Enter')
  await fill('auth.hmac_secret_key', key.verifier)
  await press('Create tenant')
  await dialog.getByText('shares a key with admin.auth, upstream.auth').waitFor()
  await submit('Done')

  await page.goto(page.url().replace('tenants', 'services'))
  await press('Add service')
  await fill('Service name', MARKUP)
  await fill('Network', 'site')
  await fill('Target', '127.0.0.1:1')
  await fill('Tenant', 'acme')
  const serviceCommand = await command()
  await submit('Create service')
  await press('Edit', row(MARKUP))
  await dialog.getByLabel('Protocol').selectOption('tcp')
  await submit('Save service')
  await press('Delete', row('TCP'))
  await dialog.getByRole('heading', { name: `${MARKUP} of acme` }).waitFor()
  await submit('Delete service')
  await run(serviceCommand)
  expect((await api.get('listServices')).services).toMatchObject([
    { id: MARKUP, tenant_id: 'acme' },
  ])
  await page.reload()
  await press('Edit', row(MARKUP))
  await fill('Target', '127.0.0.1:2')
  await api.get('deleteService', { params: { id: MARKUP }, query: { tenant: 'acme' } })
  await press('Save service', dialog)
  await dialog.getByRole('alert').getByText('changed or deleted').waitFor()
  await page.keyboard.press('Escape')
  await run(serviceCommand)
  await ui.expectReadOnly({ tenants: 'acme', services: MARKUP })
})

test("a stale form saves nothing, and a tenant's only key is removed after a question", async () => {
  const { api, page, dialog, press, submit, fill, row } = await start('tenants', {
    upstream: { auth },
  })
  const params = { id: 'acme' }
  const ownKey = { ecdsa_public_key: makeSigningKey('ES256').verifier }
  await api.get('putTenant', { params, body: { hosts: ['a.test', 'b.test'], auth: ownKey } })
  await page.reload()
  await press('Edit', row('acme'))
  await dialog.getByText('Nothing is saved if someone else changes the tenant first.').waitFor()
  await fill('Hosts', 'a.test, b.test, c.test')
  await api.get('updateTenant', { params, body: { set: { hosts: ['a.test'] } } })
  await press('Save tenant')
  await dialog.getByRole('alert').getByText('changed or deleted').waitFor()
  await press('Cancel')
  await page.getByRole('cell', { name: 'a.test', exact: true }).waitFor()

  await press('Edit', row('acme'))
  await fill('Public key', '')
  await dialog.locator('summary').press('Enter')
  await fill('limits.bytes_per_second', '20MiB')
  await press('Save tenant')
  await dialog.getByText('will have no key of its own').waitFor()
  expect(await api.get('getTenant', { params })).toMatchObject({ keys: ['ecdsa'] })
  await submit('Save tenant')
  expect(await api.get('getTenant', { params })).toMatchObject({
    keys: [],
    hosts: ['a.test'],
    limits: { bytes_per_second: 20 * 1024 * 1024 },
  })

  // A deletion that was sent cannot be cancelled.
  await row('Server’s keys').waitFor()
  await press('Delete', row('acme'))
  const sent = new Promise((onRoute) => void page.route('**/tenants/acme?*', onRoute))
  await press('Delete tenant')
  const route = await sent
  await page.keyboard.press('Escape')
  expect(await dialog.getByRole('button', { name: 'Cancel' }).isDisabled()).toBe(true)
  await route.abort()
  await dialog.getByRole('alert').getByText('may have been applied').waitFor()
  await press('Cancel')

  const setRule = async (allow) =>
    api.get('putAccessRule', { params: { name: 'wiki' }, body: { endpoint: 'wiki', allow } })
  await setRule(['public'])
  await page.getByRole('link', { name: 'Access' }).click()
  await press('Edit', row('wiki'))
  await dialog.getByLabel('Callers with a token').check()
  await setRule([])
  await press('Preview')
  await dialog.getByRole('alert').getByText('changed or deleted').waitFor()
})

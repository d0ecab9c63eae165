import { resolve } from 'node:path'
import { expect, test } from 'vitest'
import { ApiClient } from '../support/admin/api-client.ts'
import { whyNoChromium } from '../support/pages/browser.ts'
import { confirm, openDashboard } from '../support/pages/dashboard-page.ts'
import { enrollAt, makeJoinKey, startEnrollingNode } from '../support/piko/enrollment.ts'
import { WAIT_TIMEOUT_MS } from '../support/runner/eventually.ts'
import { startServer } from '../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { atNode, runPiko } from '../support/piko/run-piko.ts'
import { listenOn } from '../support/piko/sdk.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'

/** Agents on the dashboard, in a real browser. */

skipTestsIf(whyNoChromium())

const HOSTILE = `<img src=x onerror="document.title='taken over'">/?#`

async function openAgents({ addresses }, query = '') {
  const dashboard = await openDashboard(
    `http://127.0.0.1:${addresses.admin.port}/ui/#/agents${query}`,
  )
  dashboard.page.setDefaultTimeout(WAIT_TIMEOUT_MS)
  return dashboard
}

test('an agent is enrolled with the command shown on the page, then approved and removed, and its record is deleted', async () => {
  const dashboard = await openAgents(await startEnrollingNode())
  const { page } = dashboard
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  await page.getByText('No agent has connected yet.').waitFor()
  await button('Add an agent').click()
  await page.locator('[name=names]').fill('pump-*')
  await page.locator('[name=labels]').fill('fleet')
  await page.getByRole('checkbox', { name: 'approval' }).check()
  await button('Create join key').click()
  await page.getByRole('alert').getByText('Labels must have the form name=value').waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await page.locator('[name=labels]').fill('fleet=pumps, site = north 1')
  await page.keyboard.press('Enter')

  const command = await page.locator('.command code', { hasText: 'piko agent' }).textContent()
  const [save, key] = await page.locator('.command code').allTextContents()
  const start = command.replace(/^piko/, `"${process.execPath}" "${resolve(BUNDLE)}"`)
  const script = `cd; echo ${key} | ${save}; exec ${start}`
  const agent = new RunningProgram([], { HOME: makeStateDir() }, ['sh', '-c', script])
  await page.getByText('pump-1 has enrolled.').waitFor()
  await page.keyboard.press('Escape')
  await page.locator('button:focus', { hasText: 'Add an agent' }).waitFor()
  await page.getByText('piko_join_').waitFor({ state: 'detached' })

  const row = page.locator('tbody tr')
  await confirm(page, 'Approve')
  await row.getByText('Online').waitFor()
  expect(await row.innerText()).toMatch(/fleet=pumps\s+site=north 1[^]*127\.0\.0\.1[^]*pump-1/)
  await page.emulateMedia({ colorScheme: 'dark' })
  expect(await dashboard.findAccessibilityFaults()).toEqual([])

  await button('Remove').click()
  await page.getByText('Remove pump-1?').waitFor()
  await page.keyboard.press('Enter')
  await row.getByText('Removed').waitFor()
  await agent.line(/removed/)
  await row.getByRole('link', { name: 'pump-1' }).first().click()
  await page.getByText('pump-1, pump-1--*').waitFor()
  await confirm(page, 'Clear')
  await page.getByText('Agent not found.').waitFor()
  expect(dashboard.faults).toEqual([])
})

test('agents of two tenants can have one name on one machine, and a suggested name is unused', async () => {
  const node = await startEnrollingNode()
  await node.api.get('createTenant', { body: { id: 'acme' } })
  const { page } = await openAgents(node)
  const HOME = makeStateDir()
  for (const [tenant, name] of [
    ['', 'pump-1'],
    ['acme', 'pump-1'],
    ['acme', 'pump-2'],
  ]) {
    await page.getByRole('button', { name: 'Add an agent' }).click()
    await page.locator('[name=tenant]').selectOption(tenant)
    await page.locator('[name=names]').fill('pump-*')
    await page.keyboard.press('Enter')
    const command = await page.locator('.command code', { hasText: 'piko agent' }).textContent()
    const [save, key] = await page.locator('.command code').allTextContents()
    const start = command.replace(/^piko/, `"${process.execPath}" "${resolve(BUNDLE)}"`)
    const script = `cd; echo ${key} | ${save}; exec ${start}`
    const agent = new RunningProgram([], { HOME }, ['sh', '-c', script])
    const query = { tenant, wait: 'online' }
    await Promise.race([agent.ended, node.api.get('getEndpoint', { params: { id: name }, query })])
    expect(await node.api.get('getAgent', { params: { name }, query: { tenant } })).toMatchObject({
      state: 'online',
    })
    await page.getByRole('button', { name: 'Done' }).click()
  }
})

test('with downloads enabled, the page shows the install command for a network agent', async () => {
  const flags = ['--downloads.enabled', '--upstream.public-url=https://piko.example.com/']
  const dashboard = await openAgents(await startEnrollingNode('n1', flags))
  const { page } = dashboard
  await page.getByRole('button', { name: 'Add an agent' }).click()
  await page.locator('[name=serves]').selectOption('network')
  await page.locator('[name=names]').fill('acme')
  await page.keyboard.press('Enter')
  const line = await page.locator('.command code', { hasText: 'curl' }).textContent()
  expect(line.replaceAll('\\\n  ', '')).toBe(
    'curl -fsSL https://piko.example.com/piko/v1/install.sh | sudo sh -s -- network acme ' +
      '--allow 192.0.2.7:5432 --connect.name acme --connect.join-key-file join.key',
  )
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
})

test("HTML in an agent's name and labels is escaped, and clicking a label filters agents and endpoints", async () => {
  const node = await startServer()
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  await listenOn('shop', { url, name: HOSTILE, labels: { note: HOSTILE } })
  await listenOn('wiki', { url, name: 'other' })
  const { page, faults } = await openAgents(node)
  await page.setViewportSize({ width: 360, height: 800 })
  const label = page.getByRole('link', { name: `note=${HOSTILE}` })
  await page.getByRole('button', { name: 'Online 2' }).waitFor()
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360)
  await label.click()
  await page.getByRole('button', { name: 'Online 1' }).waitFor()
  expect(await page.getByRole('searchbox').inputValue()).toBe(
    `note="${HOSTILE.replaceAll('"', '""')}"`,
  )
  await page.getByRole('link', { name: HOSTILE, exact: true }).click()
  await page.getByText('the name is self-reported').waitFor()
  expect(await page.locator('img').count()).toBe(1)

  await page.getByRole('link', { name: 'Endpoints' }).click()
  await page.getByText('2 endpoints').waitFor()
  await label.click()
  await page.getByText('1 endpoint', { exact: true }).waitFor()

  // The node has no lasting storage.
  await page.getByRole('link', { name: 'Agents' }).click()
  await page.getByRole('button', { name: 'Add an agent' }).click()
  await page.locator('[name=names]').fill('pump-1')
  await page.keyboard.press('Enter')
  await page.getByRole('alert').getByText('state_dir').waitFor()
  expect(faults).toEqual([])
})

/** Enrolls agents that then wait for approval. */
async function enrollWaiting(node, names, terms = {}) {
  const key = await makeJoinKey(node, { uses: names.length, approve: true, ...terms })
  for (const name of names) await expect(enrollAt(node.url, name, key)()).rejects.toThrow('approv')
}

const statesOf = async ({ api }) => (await api.get('listAgents')).agents.map(({ state }) => state)

test('agents can be approved and removed in bulk, and each failure is listed', async () => {
  const node = await startEnrollingNode()
  await enrollWaiting(node, ['pump-10', 'pump-9', 'pump-2'])
  const dashboard = await openAgents(node)
  const { page } = dashboard
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  await page.getByLabel('Select all shown').check()
  expect(await page.locator('a.name').allInnerTexts()).toEqual(['pump-2', 'pump-9', 'pump-10'])
  // Another operator is faster.
  await page.route('**/pump-9/approve*', async (route) => {
    await node.api.get('removeAgent', { params: { name: 'pump-9' } })
    await route.continue()
  })
  await button('Approve 3').click()
  const dialog = page.getByRole('dialog', { name: 'Approve 3 agents?' })
  await dialog.waitFor()
  expect(await dialog.locator('.name').allInnerTexts()).toEqual(['pump-2', 'pump-9', 'pump-10'])
  await dialog.getByRole('button', { name: 'Approve 3' }).click()
  await page.getByText('Approved 2 of 3 agents.').waitFor()
  expect(await page.getByLabel('Failures').innerText()).toMatch(/^pump-9: pump-9 has been revoked/)
  expect(await statesOf(node)).toEqual(['gone', 'removed', 'gone'])
  await page.getByText('1 selected').waitFor()
  expect(await page.getByLabel('Select pump-9').isChecked()).toBe(true)
  expect(await dashboard.findAccessibilityFaults()).toEqual([])

  // A row that a search has hidden is not changed.
  await page.getByLabel('Select pump-2').check()
  await page.getByRole('searchbox').fill('pump-10')
  await button('All 1').waitFor()
  await page.getByLabel('Select all shown').check()
  await confirm(page, 'Remove 1')
  await page.getByText('Removed 1 agent.').waitFor()
  expect(await statesOf(node)).toEqual(['gone', 'removed', 'removed'])
  expect(dashboard.faults).toEqual([])
})

/** Sends the second click of a double click to a button that has moved under the pointer. */
async function repeatClick(page, button) {
  await button.hover()
  await page.mouse.down({ clickCount: 2 })
  await page.mouse.up({ clickCount: 2 })
}

test('the second click of a double click approves, confirms and removes nothing', async () => {
  const node = await startEnrollingNode()
  await enrollWaiting(node, ['pump-1', 'pump-2', 'pump-3'], { labels: { site: 'north' } })
  const { page } = await openAgents(node)
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const writes = []
  page.on('request', (request) => request.method() === 'POST' && writes.push(request.url()))
  await confirm(page, 'Approve')
  await expect.poll(async () => button('Approve').count()).toBe(2)
  await repeatClick(page, button('Approve').first())
  expect(await page.getByRole('dialog').count()).toBe(0)

  await button('Remove').first().click()
  await repeatClick(page, page.locator('dialog .strong'))
  await button('Cancel').click()

  await page.locator('a.name', { hasText: 'pump-1' }).click()
  await button('Edit labels').click()
  await repeatClick(page, page.getByLabel('Remove site'))
  expect(await page.getByLabel('Value of site').count()).toBe(1)
  expect(writes).toEqual([expect.stringContaining('/pump-1/approve')])
  expect(await statesOf(node)).toEqual(['gone', 'pending', 'pending'])
})

test('a bulk action on agents stops when the node stops responding', async () => {
  const node = await startEnrollingNode()
  await enrollWaiting(
    node,
    [1, 2, 3, 4, 5, 6].map((number) => `pump-${number}`),
  )
  const { page } = await openAgents(node)
  await page.route('**/approve*', async (route) => route.abort())
  await page.getByLabel('Select all shown').check()
  await confirm(page, 'Approve 6')
  await page.getByRole('button', { name: 'Dismiss' }).waitFor()
  expect(await page.getByLabel('Failures').locator('li').allInnerTexts()).toEqual([
    ...[1, 2, 3, 4].map(
      (n) => `pump-${n}: the node is not responding; the change may have been applied`,
    ),
    ...[5, 6].map((n) => `pump-${n}: skipped, because the node stopped responding`),
  ])
  expect(await page.getByLabel('Select all shown').isChecked()).toBe(true)
})

test('join keys are listed with their use count, and a deleted key can no longer enroll agents', async () => {
  const node = await startEnrollingNode()
  await enrollWaiting(node, ['pump-1'])
  const key = await makeJoinKey(node, { names: 'valve-*', uses: 5, labels: { note: HOSTILE } })
  const dashboard = await openAgents(node)
  const { page } = dashboard
  await page.getByRole('link', { name: 'Join keys' }).click()
  await page.getByRole('row', { name: /pump-\* Used up .* 1 of 1/ }).waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await page.getByRole('link', { name: `note=${HOSTILE}` }).click()
  await page.getByText('Used up').waitFor({ state: 'detached' })
  await page.getByRole('row', { name: /Valid .* 0 of 5/ }).waitFor()
  await confirm(page, 'Delete')
  await page.getByText('No matching join keys.').waitFor()
  await expect(enrollAt(node.url, 'valve-1', key)()).rejects.toThrow('join key')
  expect(dashboard.faults).toEqual([])
})

test('a read-only token shows agents, join keys and endpoints without any action buttons', async () => {
  const key = makeSigningKey('HS256')
  const node = await startEnrollingNode('n1', [`--admin.auth.hmac-secret-key=${key.verifier}`])
  const authorization = `Bearer ${await signToken(key, { piko: { admin: 'write' } })}`
  const writer = { ...node, api: new ApiClient(node, { authorization }) }
  await enrollWaiting(writer, ['pump-1'])
  const token = enrollAt(node.url, 'pump-2', await makeJoinKey(writer))
  await listenOn('pump-2', { url: node.url, token })
  const { page } = await openAgents(node)
  await page.getByLabel('Token').fill(await signToken(key, { piko: { admin: 'read' } }))
  await page.keyboard.press('Enter')
  await page.getByText('Read-only').waitFor()
  const controls = page.locator('main :is(button:not(.filters *, .command *), .capture)')
  for (const [path, text] of [
    ['agents', 'pump-2'],
    ['agents/pump-1', 'Needs approval'],
    ['join-keys', 'After approval'],
    ['endpoints/pump-2', 'Connected for'],
  ]) {
    await page.evaluate(`location.hash = '#/${path}'`)
    await page.getByText(text).first().waitFor()
    expect(await controls.allInnerTexts()).toEqual([])
    expect(await page.getByRole('checkbox').count()).toBe(0)
  }
})

test('labels can be edited for one agent or in bulk, and unedited labels are kept', async () => {
  const node = await startEnrollingNode()
  const key = await makeJoinKey(node, { uses: 2, labels: { fleet: 'pumps', site: 'north' } })
  const token = enrollAt(node.url, 'pump-1', key)
  await listenOn('pump-1', { url: node.url, token, labels: { own: 'claim' } })
  await enrollAt(node.url, 'pump-2', key)()
  const dashboard = await openAgents(node)
  const { page } = dashboard
  const given = async () =>
    (await node.api.get('listAgents')).agents.map((a) => a.enrollment.labels)
  await page.locator('a.name', { hasText: 'pump-1' }).click()
  await page.getByRole('button', { name: 'Edit labels' }).click()
  await page.getByLabel('Value of site').fill(HOSTILE)
  await page.getByLabel('New label', { exact: true }).fill('Tier')
  await page.keyboard.press('Enter')
  await page.getByRole('alert').getByText('The name “Tier” must').waitFor()
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await page.getByLabel('Remove Tier').click()
  await page.getByRole('button', { name: 'Save' }).click()
  await page.getByRole('link', { name: `site=${HOSTILE}` }).waitFor()

  await page.getByRole('navigation').getByText('Agents').click()
  await page.locator('tbody').getByText(`site=${HOSTILE}`).waitFor()
  await page.getByLabel('Select all shown').check()
  await page.getByRole('button', { name: 'Label 2' }).click()
  await page.getByLabel('Remove fleet').click()
  // An undone keystroke is no edit.
  for (const text of ['x', '']) await page.getByLabel('Value of site').fill(text)
  await page.getByLabel('New label', { exact: true }).fill('tier')
  await page.getByLabel('Value of tier').fill('a, b')
  await page.keyboard.press('Enter')
  await page.getByText('Labelled 2 agents.').waitFor()
  expect(await given()).toEqual([
    { site: HOSTILE, tier: 'a, b' },
    { site: 'north', tier: 'a, b' },
  ])
  expect(dashboard.faults).toEqual([])
})

test('the page shows the same key fingerprint that a pending agent logs, and approval applies only to that key', async () => {
  const node = await startEnrollingNode()
  const key = await makeJoinKey(node, { uses: 2, approve: true })
  const ask = async () => enrollAt(node.url, 'pump-1', key)().catch(({ message }) => message)
  const [fingerprint] = /[0-9a-f]{32}/.exec(await ask())
  const { page } = await openAgents(node)
  const row = page.getByRole('row', { name: 'pump-1' })
  expect(await row.textContent()).toMatch(
    new RegExp(`Needs approvalNew.*127\\.0\\.0\\.1Key ${fingerprint}.*${process.platform}`),
  )
  await page.route('**/approve*', async (route) => {
    await node.api.get('clearAgent', { params: { name: 'pump-1' } })
    await ask()
    await route.continue()
  })
  await confirm(page, 'Approve')
  await page.getByRole('dialog').getByText('fingerprint does not match').waitFor()
  expect(await statesOf(node)).toEqual(['pending'])
})

test('a click on a label lists only the agents, endpoints and join keys with that label', async () => {
  const node = await startEnrollingNode()
  for (const [name, labels] of Object.entries({
    'pump-1': { store: '1', site: 'Building A' },
    'pump-2': { store: '12', site: 'Building AB' },
    'pump-3': { superstore: '1', site: 'Building' },
  })) {
    const token = enrollAt(node.url, name, await makeJoinKey(node, { names: name, labels }))
    await listenOn(name, { url: node.url, token, labels })
  }
  const { page } = await openAgents(node)
  const names = async () => page.locator('tbody .name').allInnerTexts()
  for (const path of ['agents', 'endpoints', 'join-keys']) {
    for (const name of ['store=1', 'site=Building A']) {
      await page.evaluate(`location.hash = '#/${path}'`)
      await expect.poll(names).toHaveLength(3)
      await page.getByRole('link', { name, exact: true }).click()
      await expect.poll(names).toEqual(['pump-1'])
    }
  }

  const { enrollment } = await node.api.get('getAgent', { params: { name: 'pump-1' } })
  const piko = async (command, search) =>
    (await runPiko([command, 'list', '--search', search, ...atNode(node).split(' ')])).stdout
  for (const command of ['device', 'endpoint', 'tunnel']) {
    for (const search of ['store=1', 'site=Building A'])
      expect(new Set((await piko(command, search)).match(/pump-\d/g))).toEqual(new Set(['pump-1']))
  }
  expect(await piko('device', enrollment.key_fingerprint)).toMatch(/^NAME.*\npump-1 .*\n$/)
})

test('a question names its agent, and keeps the agent and its place when the list changes', async () => {
  const node = await startEnrollingNode()
  await node.api.get('createTenant', { body: { id: 'acme' } })
  await enrollWaiting(node, ['pump-5'], { tenant: 'acme' })
  const [{ enrollment }] = (await node.api.get('listAgents')).agents
  const dashboard = await openAgents(node)
  const { page } = dashboard
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  await button('Approve').click()
  const dialog = page.getByRole('dialog', { name: 'Approve pump-5 of acme?' })
  expect(await dialog.textContent()).toContain(enrollment.key_fingerprint)
  const place = await dialog.boundingBox()
  await enrollWaiting(node, ['pump-1'])
  await page.locator('tbody').getByText('pump-1').waitFor()
  expect(await dialog.boundingBox()).toEqual(place)
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await dialog.getByRole('button', { name: 'Approve' }).click()
  await dialog.waitFor({ state: 'detached' })
  expect(await statesOf(node)).toEqual(['pending', 'gone'])

  // A held key opens the question, and does not answer it.
  await button('Remove').first().focus()
  await page.keyboard.down('Enter')
  await page.locator('dialog :focus').waitFor()
  for (let i = 0; i < 5; i++) await page.keyboard.down('Enter')
  await page.keyboard.up('Enter')
  expect(await statesOf(node)).toEqual(['pending', 'gone'])

  // Another machine takes over the name while the question is open.
  await node.api.get('clearAgent', { params: { name: 'pump-1' } })
  await enrollWaiting(node, ['pump-1'])
  await page.keyboard.press('Enter')
  await page.getByRole('alert').getByText('a different key pair or request').waitFor()
  expect(await statesOf(node)).toEqual(['pending', 'gone'])
})

test('a bulk action lists every agent, and reports those that it skipped', async () => {
  const node = await startEnrollingNode()
  const names = [1, 2, 3, 4, 5, 6, 7].map((number) => `pump-${number}`)
  await enrollWaiting(node, names)
  await node.api.get('removeAgent', { params: { name: 'pump-6' } })
  const { page } = await openAgents(node, '?rows=6')
  await page.getByLabel('Select all shown').check()
  await page.getByText('1 more match is not shown.').waitFor()
  await page.getByRole('button', { name: 'Remove 5' }).click()
  const dialog = page.getByRole('dialog')
  await dialog.waitFor()
  expect(await dialog.locator('.name').allInnerTexts()).toEqual(names.slice(0, 5))
  await dialog.getByRole('button', { name: 'Remove 5' }).click()
  await page.getByText('Removed 5 of 6 agents.').waitFor()
  expect(await page.getByLabel('Failures').innerText()).toMatch(/^pump-6: skipped/)
  expect((await statesOf(node)).at(-1)).toBe('pending')
})

test('a selected agent is labelled even if it leaves the list while the editor is open', async () => {
  const node = await startEnrollingNode()
  const connect = async (name, site) => {
    const token = enrollAt(node.url, name, await makeJoinKey(node, { labels: { site } }))
    return listenOn(name, { url: node.url, token })
  }
  const listeners = [await connect('pump-1', 'north'), await connect('pump-2', 'south')]
  const { page } = await openAgents(node, '?state=online')
  await page.getByLabel('Select all shown').check()
  await page.getByRole('button', { name: 'Label 2' }).click()
  await page.getByLabel('New label', { exact: true }).fill('tier')
  await page.getByLabel('Value of tier').fill('a')
  await listeners[1].close()
  await expect.poll(async () => page.locator('tbody tr').count()).toBe(1)
  await page.keyboard.press('Enter')
  await page.getByText('Labelled 2 agents.').waitFor()
  expect((await node.api.get('listAgents')).agents.map(({ labels }) => labels)).toEqual([
    { site: 'north', tier: 'a' },
    { site: 'south', tier: 'a' },
  ])
})

/** Enrolls pump-1, and requests its name with another key pair and join key. */
async function requestReimage(node) {
  const params = { name: 'pump-1' }
  const [oldKey, oldDir, newDir] = [await makeJoinKey(node), makeStateDir(), makeStateDir()]
  // Each call has a new SDK object, because an object caches the node's answer.
  const original = async () => enrollAt(node.url, 'pump-1', oldKey, oldDir)()
  await original()
  await node.api.get('changeAgent', { params, body: { labels: { store: '13' } } })
  const enrolled = await node.api.get('getAgent', { params })
  const joinKey = await node.api.get('createJoinKey', {
    body: { names: 'pump-*', reenroll: 'approve' },
  })
  const newcomer = async () => enrollAt(node.url, 'pump-1', joinKey.key, newDir)()
  await expect(newcomer()).rejects.toThrow('approval')
  const { enrollment: request } = await node.api.get('getAgent', { params })
  return { params, original, enrolled, joinKey, newcomer, request }
}

test('rejecting a re-image request keeps the enrolled device, and Remove names both key pairs', async () => {
  const node = await startEnrollingNode()
  const { params, original, enrolled, joinKey, newcomer, request } = await requestReimage(node)
  const dashboard = await openAgents(node)
  const { page } = dashboard
  await page.getByRole('button', { name: 'Remove', exact: true }).click()
  await page.getByRole('dialog').getByText('locks out both').waitFor()
  await page.getByRole('dialog').getByText(`New key pair, from join key ${joinKey.id}`).waitFor()
  expect(await page.locator('dialog .fingerprint').allTextContents()).toEqual([
    request.key_fingerprint,
    enrolled.enrollment.key_fingerprint,
  ])
  expect(await dashboard.findAccessibilityFaults()).toEqual([])
  await page.getByRole('button', { name: 'Cancel' }).click()

  await confirm(page, 'Reject')
  await page.locator('tbody').getByText('Gone').waitFor()
  await expect(newcomer()).rejects.toThrow('an operator has rejected this key pair')
  expect(await node.api.get('getAgent', { params })).toEqual(enrolled)
  await original()
})

test('piko device reject refuses only the key pair that is waiting', async () => {
  const node = await startEnrollingNode()
  const { params, enrolled, joinKey, request } = await requestReimage(node)
  const reject = async ({ key_fingerprint: fingerprint }) =>
    runPiko(`device reject pump-1 --key-fingerprint ${fingerprint} ${atNode(node)}`.split(' '))
  expect((await reject(enrolled.enrollment)).stderr).toContain('does not match')
  expect(await reject(request)).toMatchObject({ code: 0 })
  expect((await reject(request)).stderr).toContain('no new key pair')
  await expect(enrollAt(node.url, 'pump-1', joinKey.key)()).rejects.toThrow('approval')
  await node.api.get('approveAgent', { params })
})

test('a re-image request shows its own join key, apart from the enrolled device', async () => {
  const node = await startEnrollingNode()
  const { enrolled, joinKey, request } = await requestReimage(node)
  const { join_key_id: oldId, key_fingerprint: oldFingerprint } = enrolled.enrollment
  expect(request).toMatchObject({
    join_key_id: joinKey.id,
    replaces: { join_key_id: oldId, key_fingerprint: oldFingerprint },
  })
  for (const q of [joinKey.id, oldId, request.key_fingerprint, oldFingerprint])
    expect(await node.api.get('listAgents', { query: { q } })).toMatchObject({ total: 1 })
  const { page } = await openAgents(node, '/pump-1')
  const card = async (name) =>
    page.locator('.card', { has: page.getByRole('heading', { name, exact: true }) }).textContent()
  expect(await card('Request')).toBe(
    `RequestKey fingerprint${request.key_fingerprint}Join key${joinKey.id}`,
  )
  expect(await card('Enrollment')).toMatch(
    new RegExp(`^EnrollmentEnrolled.*${oldFingerprint}Join key${oldId}`),
  )
})

test("a device's first edit is recorded as a change from its join key's values", async () => {
  const node = await startEnrollingNode()
  await enrollAt(node.url, 'pump-1', await makeJoinKey(node, { labels: { store: '12' } }))()
  const body = { labels: { store: '13' } }
  await node.api.get('changeAgent', { params: { name: 'pump-1' }, body })
  const { page } = await openAgents(node)
  await page.getByRole('link', { name: 'Changes' }).click()
  const cells = page.locator('.change-log li', { hasText: 'changed agent pump-1' }).locator('td')
  await cells.first().waitFor()
  expect(await cells.allTextContents()).toEqual(['labels', '{"store":"12"}', '{"store":"13"}'])
})

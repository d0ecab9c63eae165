import { expect, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { startServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

const SECRET = 'a-secret-of-at-least-thirty-two-bytes'

async function start() {
  const node = await startServer(['--upstream.auth.hmac-secret-key', `upstream-${SECRET}`])
  const api = new ApiClient(node)
  const events = async (query = {}) =>
    (await api.get('listEvents', { query: { types: 'admin.*', ...query } })).events
  const putRule = async (name, settings) =>
    api.get('putAccessRule', { params: { name }, body: { endpoint: name, allow: [], ...settings } })
  return { node, api, events, putRule }
}

test('the log, the events and the CLI show who changed a rule, and how', async () => {
  const { node, api, events, putRule } = await start()
  await putRule('payroll')
  await putRule('payroll', { allow: ['public'] })
  await api.get('deleteAccessRule', { params: { name: 'payroll' } })
  expect((await api.call('deleteAccessRule', { params: { name: 'payroll' } })).status).toBe(404)
  const expected = [
    { before: null, after: { endpoint: 'payroll', allow: [] } },
    { before: { allow: [] }, after: { allow: ['public'] } },
    { before: { endpoint: 'payroll', allow: ['public'] }, after: null },
  ].map((values) => [{ kind: 'access-rule', key: 'payroll', ...values }])
  expect((await events()).map(({ data }) => data.changes)).toEqual(expected)
  expect(node.log.fieldsOf('admin action').map(({ changes }) => changes)).toEqual([
    ...expected,
    undefined,
  ])
  const url = `http://127.0.0.1:${node.addresses.admin.port}`
  const { stdout } = await runPiko(
    `event list --subject payroll --output table --server.url=${url}`,
  )
  expect(stdout).toMatch(/caller=local .*changed access-rule payroll \(allow: \[] -> \["public"]\)/)
})

test("secrets are redacted, and a tenant's events include no admin actions", async () => {
  const { node, api, events, putRule } = await start()
  for (const key of [`old-${SECRET}`, `new-${SECRET}`]) {
    await api.get('putTenant', { params: { id: 'acme' }, body: { auth: { hmac_secret_key: key } } })
  }
  await putRule('sso', { allow: ['forward'], forward_url: `http://127.0.0.1:1/?key=${SECRET}` })
  await api.get('blockEndpoint', { params: { id: 'shop' }, query: { tenant: 'acme' }, body: {} })
  const all = await events()
  const redacted = { 'auth.hmac_secret_key': '[redacted]' }
  expect(all[1].data.changes).toEqual([
    { kind: 'tenant', key: 'acme', before: redacted, after: redacted },
  ])
  expect(JSON.stringify([all, node.log.fieldsOf('admin action')])).not.toContain(SECRET)
  expect(await events({ tenant: 'acme' })).toEqual([])
})

test('concurrent writes are kept apart, and large values and imports are truncated', async () => {
  const { api, events, putRule } = await start()
  const networks = Array.from({ length: 100 }, (_, i) => `10.100.${i}.0/24`)
  const names = Array.from({ length: 20 }, (_, i) => `rule-${i}`)
  await Promise.all(names.map(async (name) => putRule(name, { allow: ['public'], networks })))
  expect(await events()).toHaveLength(names.length)
  for (const { subject, data } of await events()) {
    expect(data.changes).toMatchObject([
      { key: subject, after: { networks: expect.stringMatching(/…$/) } },
    ])
  }
  const { records } = await api.get('exportRecords', { body: {} })
  const target = await start()
  await target.api.get('importRecords', { body: { records } })
  const [{ data }] = await target.events({ subject: 'importRecords' })
  expect(data.changes.length + data.changes_omitted).toBe(names.length)
  expect(JSON.stringify(data).length).toBeLessThan(4_500)
})

test('a write returns its redacted changes only with Prefer: changes', async () => {
  const { node } = await start()
  const put = async (endpoint, prefer, query = '') => {
    const url = `http://127.0.0.1:${node.addresses.admin.port}/api/v1/access/rules/a${query}`
    const response = await fetch(url, {
      method: 'PUT',
      headers: { 'content-type': 'application/json', ...(prefer && { prefer }) },
      body: JSON.stringify({ endpoint, allow: ['forward'], forward_url: 'http://127.0.0.1:1/' }),
    })
    expect(response.status).toBe(200)
    return (await response.json()).changes
  }
  expect(await put('a', 'changes')).toMatchObject([{ after: { forward_url: '[redacted]' } }])
  expect(await put('b', 'wait=5, Changes')).toEqual([
    { kind: 'access-rule', key: 'a', before: { endpoint: 'a' }, after: { endpoint: 'b' } },
  ])
  expect(await put('b', 'changes')).toBeUndefined()
  expect(await put('c', 'changes', '?dry_run')).toBeUndefined()
  expect(await put('d', 'no-changes')).toBeUndefined()
  expect(await put('e')).toBeUndefined()
})

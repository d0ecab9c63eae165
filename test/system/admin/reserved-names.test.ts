import { expect, test } from 'vitest'
import { enrollAt, makeJoinKey, startEnrollingNode } from '../../support/piko/enrollment.ts'
import { listenOn } from '../../support/piko/sdk.ts'

/** The names that a new service or tenant cannot have. */

const SERVICE = { via: 'site', target: 'db:5432', protocol: 'tcp' }

test("a service cannot take an offline device's endpoint until the device loses it", async () => {
  const node = await startEnrollingNode()
  const { api, url } = node
  await api.get('createTenant', { body: { id: 'acme' } })
  const key = await makeJoinKey(node, { uses: 2 })
  const token = enrollAt(url, 'pump-1', key)
  await (await listenOn('pump-1--ssh', { url, token })).close()
  await enrollAt(url, 'pump-2', key)()
  const create = async (id, query = {}) =>
    api.call('createService', { query, body: { id, ...SERVICE } })
  for (const id of ['pump-1', 'pump-1--ssh', 'pump-2']) {
    const refusal = { status: 409, body: { message: expect.stringContaining('enrolled device') } }
    expect(await create(id)).toMatchObject(refusal)
    expect(await api.call('putService', { params: { id }, body: SERVICE })).toMatchObject(refusal)
  }
  await listenOn('pump-1', { url, token })

  await api.get('changeAgent', { params: { name: 'pump-1' }, body: { listen: ['{name}', 'x-*'] } })
  await api.get('removeAgent', { params: { name: 'pump-2' } })
  for (const id of ['pump-1--ssh', 'pump-2', 'x-1']) expect((await create(id)).status).toBe(200)
  expect((await create('pump-1', { tenant: 'acme' })).status).toBe(200)

  await api.get('createService', { body: { ...SERVICE, id: 'db', via: 'pump-1' } })
  const [service] = (await api.get('listServices', { query: { id: 'db' } })).services
  expect(service.cause).toContain('does not run "piko agent network"')
})

test('a new tenant or service cannot be named . or .., but a stored one still opens', async () => {
  const { api } = await startEnrollingNode()
  for (const id of ['.', '..']) {
    expect((await api.call('createTenant', { body: { id } })).status).toBe(400)
    expect((await api.call('createService', { body: { id, ...SERVICE } })).status).toBe(400)
  }
  await api.get('createTenant', { body: { id: '...' } })
  await api.get('createService', { body: { id: '...', ...SERVICE } })
  const { records } = await api.get('exportRecords', { body: {} })
  const renamed = records.filter(({ key }) => key === '...')
  for (const record of renamed) record.key = '..'
  await api.get('importRecords', { body: { records: renamed } })
  expect((await api.get('listTenants')).tenants.map(({ id }) => id)).toContain('..')
  expect((await api.get('listServices')).services.map(({ id }) => id)).toContain('..')
})

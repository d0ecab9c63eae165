import { expect, test } from 'vitest'
import { endpoints, events, presence } from '#sdk/admin/index.ts'
import { startBalancer, startCluster, type ClusterMember } from '../../support/piko/cluster.ts'
import { ENDPOINT, startAgent, startAgentOf, startServer } from '../../support/piko/piko.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** Programs that operate Piko, by the SDK's entry `piko/admin`. */

const SERVICE = { port: 1 }

const adminUrl = ({ port }: { readonly port: number }) => `http://127.0.0.1:${port}`

test('events: fails over to another node without missing or repeating an event', async () => {
  const [first, second] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  let port = first.addresses.admin
  const url = adminUrl(await startBalancer(() => [port]))
  const stream = events({ url, types: ['tunnel.connected'], last: 10 })
  const subjects: (string | undefined)[] = []
  const read = async (): Promise<void> => {
    const { value } = await stream.next()
    subjects.push(value?.subject)
  }
  const connect = async (endpointId: string) =>
    startAgent(second.addresses.upstream, SERVICE, { endpointId })

  await connect('a')
  await read()
  port = second.addresses.admin
  await connect('b')
  await first.stop()
  await connect('c')
  await read()
  await read()
  expect(subjects).toEqual(['a', 'b', 'c'])
  await stream.return()
})

test('presence: an endpoint is reported as unknown before its listener connects, online while connected, and gone afterwards', async () => {
  const node = await startServer()
  const url = adminUrl(node.addresses.admin)
  expect(await presence(ENDPOINT, { url })).toBeUndefined()
  await expect(presence(ENDPOINT, { url, waitMs: 10 })).rejects.toMatchObject({
    code: 'unavailable',
    message: '504: endpoint "my-endpoint" is not online after 10ms',
  })
  const online = presence(ENDPOINT, { url, waitMs: 20_000 })
  const agent = await startAgent(node.addresses.upstream, SERVICE)
  expect(await online).toMatchObject({ state: 'online', connected: [{ endpoint_id: ENDPOINT }] })
  await agent.stop()
  await expect.poll(async () => presence(ENDPOINT, { url })).toMatchObject({ state: 'gone' })
})

test('presence: waits for waitMs if connectTimeoutMs is Infinity', async () => {
  const node = await startServer()
  const options = { url: adminUrl(node.addresses.admin), waitMs: 50, connectTimeoutMs: Infinity }
  await expect(presence(ENDPOINT, options)).rejects.toMatchObject({ status: 504 })
})

test.each(['/api/v1', '/piko'])('presence: rejects if the URL wrongly ends in %s', async (path) => {
  const node = await startServer()
  const url = new URL(path, adminUrl(node.addresses.admin)).href
  await expect(presence(ENDPOINT, { url })).rejects.toMatchObject({ status: 404 })
})

test('endpoints: yields the endpoints that match a search, using the given admin token', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer([`--admin.auth.hmac-secret-key=${key.verifier}`])
  await startAgentOf(node.addresses.upstream, SERVICE, { endpointIds: ['pump-2', 'a', 'pump-1'] })
  await node.log.logged('upstream connected', 3)
  const url = adminUrl(node.addresses.admin)
  const token = async () => signToken(key, { piko: { admin: 'read' } })
  const found: string[] = []
  for await (const { id } of endpoints({ url, token, search: 'PUMP' })) found.push(id)
  expect(found).toEqual(['pump-1', 'pump-2'])
  await expect(endpoints({ url }).next()).rejects.toMatchObject({ code: 'unauthorized' })
})

import { expect, test } from 'vitest'
import type { LogWatch } from '../../support/piko/log-watch.ts'
import { ENDPOINT, pikoWithHttpService } from '../../support/piko/piko.ts'

/** One line for each request, on the node and on the agent, with one id. */

type Line = Readonly<Record<string, unknown>>

async function lineOf(log: LogWatch): Promise<Line> {
  return (await log.entry('request', () => true))['request'] as Line
}

async function asked(fields: Readonly<Record<string, string>> = {}) {
  const ids: unknown[] = []
  const { piko } = await pikoWithHttpService((request, response) => {
    ids.push(request.headers['x-request-id'])
    response.end('hello')
  })
  const { host, port } = piko.proxy
  const response = await fetch(`http://${host}:${port}/path?secret=1`, {
    headers: { 'x-piko-endpoint': ENDPOINT, ...fields },
  })
  await response.text()
  return { response, ids, node: await lineOf(piko.node.log), agent: await lineOf(piko.agent.log) }
}

test('an access log line has the client, endpoint, upstream and request id, but no headers', async () => {
  const { ids, node, agent } = await asked()
  expect(node).toEqual({
    method: 'GET',
    host: expect.any(String),
    path: '/path',
    proto: 'HTTP/1.1',
    status: 200,
    duration: expect.any(String),
    bytes_in: expect.any(Number),
    bytes_out: 5,
    endpoint: ENDPOINT,
    client: '127.0.0.1',
    upstream: expect.stringMatching(/^127\.0\.0\.1:\d+$/),
    request_id: expect.stringMatching(/^[0-9a-f]{16}$/),
  })
  expect([ids, agent['request_id']]).toEqual([[node['request_id']], node['request_id']])
})

test('a valid X-Request-Id from the client is kept, and an invalid one is replaced', async () => {
  const kept = await asked({ 'X-Request-Id': 'from-the-client' })
  expect(kept.ids).toEqual(['from-the-client'])
  expect(kept.node).toMatchObject({ request_id: 'from-the-client', request_id_from: 'client' })
  const replaced = await asked({ 'X-Request-Id': 'x'.repeat(129) })
  expect(replaced.ids).toEqual([replaced.node['request_id']])
  expect(replaced.node['request_id']).toMatch(/^[0-9a-f]{16}$/)
})

test.each([
  [502, { 'x-piko-endpoint': 'none' }],
  [400, {}],
])("Piko's own %i carries the same X-Request-Id as the access log", async (status, headers) => {
  const { piko } = await pikoWithHttpService(() => {})
  const { host, port } = piko.proxy
  const response = await fetch(`http://${host}:${port}/`, { headers })
  const { request_id: id } = await lineOf(piko.node.log)
  expect([response.status, response.headers.get('x-request-id')]).toEqual([status, id])
})

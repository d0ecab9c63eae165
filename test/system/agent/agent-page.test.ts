import { expect, test } from 'vitest'
import type { AgentDocument, PastRequestDocument } from '#agent/agent-document.ts'
import { post, startInspected } from '../../support/piko/inspected-agent.ts'
import type { Inspected } from '../../support/piko/inspected-agent.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { ENDPOINT } from '../../support/piko/piko.ts'

/** The page of an agent: what it shows, to whom, and requests that are sent again. */

const stateOf = async ({ url }: Inspected) =>
  (await (await fetch(`${url}state`)).json()) as AgentDocument

test("the agent's page shows a request without its credentials, and replays it with its body", async () => {
  const agent = await startInspected()
  await post(agent, 'two pizzas')
  const { listeners, requests } = await stateOf(agent)
  const service = `127.0.0.1:${agent.service.port}`
  expect(listeners).toMatchObject([{ endpoint_id: ENDPOINT, service, service_up: true }])
  expect(requests).toMatchObject([{ method: 'POST', target: '/orders?id=7', status: 200 }])
  expect(JSON.stringify(requests)).not.toContain('s3cret')

  const sent = await fetch(`${agent.url}requests/1/repeat`, { method: 'POST' })
  expect((await sent.json()) as PastRequestDocument).toMatchObject({
    id: 2,
    repeats: 1,
    status: 200,
  })
  expect(agent.bodies).toEqual(['two pizzas', 'two pizzas'])
  expect(agent.service.requests[1]?.headers.authorization).toBe('Bearer s3cret')
  expect((await stateOf(agent)).requests.map(({ id }) => id)).toEqual([2, 1])
})

test('a request whose body was too large to store cannot be replayed', async () => {
  const agent = await startInspected()
  await post(agent, Buffer.alloc(64 * 1024 + 1))
  const sent = await fetch(`${agent.url}requests/1/repeat`, { method: 'POST' })
  expect([sent.status, await sent.text()]).toEqual([409, expect.stringContaining('too long')])
  expect(agent.bodies).toHaveLength(1)
})

test("the agent's page is served only on loopback, and rejects foreign Host and Origin headers", async () => {
  const { port, url } = await startInspected()
  const rebound = await tryAccess(
    { host: '127.0.0.1', port },
    {
      path: '/ui/state',
      fields: { host: 'evil.example' },
    },
  )
  expect(rebound).toMatchObject({ status: 403 })
  const headers = { origin: 'https://evil.example' }
  expect((await fetch(`${url}requests/1/repeat`, { method: 'POST', headers })).status).toBe(403)
  const open = await startInspected('0.0.0.0:0')
  expect((await fetch(open.url)).status).toBe(404)
})

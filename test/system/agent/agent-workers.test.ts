import { expect, test } from 'vitest'
import type { AgentDocument } from '#agent/agent-document.ts'
import { startHeldService } from '../../support/http/held-service.ts'
import { openRequest, responseTo, send } from '../../support/http/http-client.ts'
import { ENDPOINT, startServer } from '../../support/piko/piko.ts'
import { BUNDLE, isAlive, RunningProgram } from '../../support/piko/running-program.ts'
import { eventually } from '../../support/runner/eventually.ts'

/** An agent with two processes, from outside: as one agent. */

const REQUESTS = 40

test("agent workers: requests are spread across processes, and the metrics and the agent's page cover every process", async () => {
  const { service, release } = await startHeldService()
  const node = await startServer()
  const { proxy, upstream } = node.addresses
  const agent = new RunningProgram([
    BUNDLE,
    'agent',
    'http',
    ENDPOINT,
    String(service.port),
    '--workers=2',
    `--connect.url=http://127.0.0.1:${upstream.port}`,
    '--server.enabled',
    '--server.bind-addr=127.0.0.1:0',
  ])
  const [, metricsPort] = await agent.line(/"serving metrics","port":(\d+)/)
  const [, firstPid] = await agent.line(/"worker started".*"pid":(\d+)/)
  const worker = Number(firstPid)
  const page = async (path: string) => fetch(`http://127.0.0.1:${metricsPort}${path}`)
  await node.log.logged('upstream connected', 2)

  // Requests in flight go to the tunnel with the fewest: both processes get some.
  const slow = Array.from({ length: 4 }, () => openRequest(proxy, { path: '/slow' }))
  for (const request of slow) request.end()
  await eventually(() => expect(service.requests).toHaveLength(slow.length))
  release()
  const statuses = await Promise.all(
    slow.map(async (request) => (await responseTo(request)).statusCode),
  )
  const others = await Promise.all(
    Array.from({ length: REQUESTS - slow.length }, async () => send(proxy)),
  )
  expect(new Set([...statuses, ...others.map(({ status }) => status)])).toEqual(new Set([200]))

  const counted = [
    ...(await (await page('/metrics')).text()).matchAll(/^piko_agent_requests_total.* (\d+)$/gm),
  ]
  expect(counted.reduce((sum, [, count]) => sum + Number(count), 0)).toBe(REQUESTS)
  const { listeners, requests } = (await (await page('/ui/state')).json()) as AgentDocument
  expect(listeners).toMatchObject([{ endpoint_id: ENDPOINT, connected: true, service_up: true }])
  expect(requests).toHaveLength(REQUESTS)
  for (const isOfWorker of [false, true]) {
    const past = requests.find(({ id }) => id > 1e12 === isOfWorker)
    const path = `/ui/requests/${past?.id}/repeat`
    const repeated = await fetch(`http://127.0.0.1:${metricsPort}${path}`, { method: 'POST' })
    expect(await repeated.json()).toMatchObject({ status: 200, repeats: past?.id })
    expect(await (await page(`/ui/requests/${past?.id}`)).json()).toHaveProperty('curl.command')
  }

  expect((await page(`/ui/requests/${1e12 + 999}`)).status).toBe(404)

  process.kill(worker, 'SIGKILL')
  await agent.line(/"worker died".*"signal":"SIGKILL"/)
  await node.log.logged('upstream connected', 3)
  expect(await send(proxy)).toMatchObject({ status: 200 })
  expect(await agent.stop('SIGTERM')).toMatchObject({ code: 0 })
  expect(isAlive(worker)).toBe(false)
})

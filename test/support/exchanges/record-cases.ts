import { randomUUID } from 'node:crypto'
import { expect } from 'vitest'
import { adminPage, metricIn, metricOf } from '../piko/cluster.ts'
import type { LogWatch } from '../piko/log-watch.ts'
import { EMPTY, responds, type ExchangeCases } from './exchange-case.ts'
import { WEBSOCKET } from './exchange-client.ts'
import { idle, type Fixture } from './fixture.ts'

/** Returns a unique path, which identifies a request in logs that other cases share. */
const newPath = () => `/${randomUUID()}`

/** Waits for the one line of the access log with this path. */
async function lineOf({ log }: { log: LogWatch }, path: string) {
  const fits = ({ request }: { request?: unknown }) => (request as { path: string }).path === path
  const line = await log.entry('request', fits)
  expect(log.fieldsOf('request').filter(fits)).toHaveLength(1)
  return line
}

const logged = (status: number, reason: string | RegExp) => ({
  request: { status, reason: typeof reason === 'string' ? reason : expect.stringMatching(reason) },
})

/** The values of the client's node by metric line, when no request is in flight. */
async function metricsOf(fixture: Fixture): Promise<(line: string) => number> {
  await idle(fixture)
  const { text } = await adminPage(fixture.node, '/metrics')
  return (line) => metricIn(text, line)
}

const PROTOS = { 'HTTP/1.1': 'HTTP/1.1', 'HTTP/2': 'HTTP/2.0' } as const

/** The access log and the metrics of requests. */
export const RECORD_CASES: ExchangeCases = {
  'the access log has one line per request and contains no secrets': async (fixture) => {
    const path = newPath()
    await responds(await fixture.open('GET', { cookie: 's3cret' }, `${path}?token=s3cret`), EMPTY)
    for (const program of [fixture.node, fixture.agent]) {
      const line = await lineOf(program, path)
      expect(line).toMatchObject({ request: { method: 'GET', status: 200 } })
      expect(JSON.stringify(line)).not.toContain('s3cret')
    }
    expect(JSON.stringify(await lineOf(fixture.node, path))).toContain(PROTOS[fixture.protocol])
  },

  'a request is counted in the metrics': async (fixture) => {
    const before = await metricsOf(fixture)
    const opened = await fixture.open('GET')
    expect(await metricOf(fixture.node, 'piko_proxy_requests_in_flight')).toBe(1)
    await responds(opened, 'HTTP/1.1 201 Created\r\nContent-Length: 3\r\n\r\nabc')
    const after = await metricsOf(fixture)
    for (const [line, growth] of [
      ['piko_proxy_requests_total{status="201",method="GET"}', 1],
      [`piko_proxy_protocol_requests_total{proto="${PROTOS[fixture.protocol]}"}`, 1],
      ['piko_proxy_request_latency_seconds_count{status="201",method="GET"}', 1],
      ['piko_proxy_request_size_bytes_count', 1],
      ['piko_proxy_response_size_bytes_sum', 3],
      ['piko_upstreams_upstream_requests_total', fixture.place === 'relayed' ? 0 : 1],
    ] as const) {
      expect([line, after(line) - before(line)]).toEqual([line, growth])
    }
  },

  'a client abort before the response starts is counted as 499': async (fixture) => {
    const [path, before] = [newPath(), await metricsOf(fixture)]
    const { client } = await fixture.open('GET', {}, path)
    client.sender.cancel()
    for (const program of [fixture.node, fixture.agent]) {
      expect(await lineOf(program, path)).toMatchObject(logged(499, 'client closed'))
    }
    const line = 'piko_proxy_requests_total{status="499",method="GET"}'
    expect((await metricsOf(fixture))(line)).toBe(before(line) + 1)
  },

  'a client abort before the WebSocket opens is logged as 499': async (fixture) => {
    const path = newPath()
    const { client, peer } = await fixture.open(WEBSOCKET, {}, path)
    client.sender.cancel()
    expect(await peer.rest()).toBe('')
    expect(await lineOf(fixture.node, path)).toMatchObject(logged(499, 'client closed'))
    await idle(fixture)
  },

  'a client abort during the response is logged with the response status': async ({
    open,
    node,
  }) => {
    const path = newPath()
    const { client, peer } = await open('GET', {}, path)
    peer.send('HTTP/1.1 201 Created\r\nContent-Length: 10\r\n\r\nabc')
    await client.text('abc')
    client.sender.cancel()
    expect(await lineOf(node, path)).toMatchObject(logged(201, 'client closed'))
  },

  'the access log says why a response was rejected': async ({ open, node, agent }) => {
    const path = newPath()
    await responds(await open('GET', {}, path), 'no HTTP\r\n\r\n')
    const reason = /^upstream unreachable: response of .* refused: the HTTP version/
    expect(await lineOf(node, path)).toMatchObject(logged(502, reason))
    expect(await lineOf(agent, path)).toMatchObject(logged(502, /the HTTP version/))
  },

  'the access log says why a response was truncated': async ({ open, node, place }) => {
    const path = newPath()
    const { client, peer } = await open('GET', {}, path)
    peer.send('HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nabc')
    await client.text('abc')
    peer.reset()
    const reason =
      place === 'relayed'
        ? /^upstream broke off: node n1: /
        : /^upstream broke off: read tcp .*: connection reset by peer$/
    expect(await lineOf(node, path)).toMatchObject(logged(200, reason))
  },
}

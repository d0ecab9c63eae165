import { expect } from 'vitest'
import { adminPage } from '../piko/cluster.ts'
import { ENDPOINT } from '../piko/endpoint.ts'
import { errorResponse, ok, responds, startService, type ExchangeCases } from './exchange-case.ts'

export const UNUSUAL_ENDPOINTS = ['__proto__', 'a/b c?d', 'münchen']

const to = (host: string, endpoint?: string) => ({ host, 'x-piko-endpoint': endpoint })

/** A service that responds with its name. */
const named = async (name: string) => startService((_request, response) => void response.end(name))

/** The upstream that a request goes to, and the error response when there is none. */
export const ROUTING_CASES: ExchangeCases = {
  'a request is routed by its endpoint header or the first label of its host': async ({ open }) => {
    for (const fields of [
      to('other.b', ENDPOINT),
      to('127.0.0.1', ENDPOINT),
      { ...to('a.b'), 'X-Pico-Endpoint': ENDPOINT },
      to(`${ENDPOINT}.piko.example.com`),
      to(`${ENDPOINT}.b:8000`),
      to(`${ENDPOINT.toUpperCase()}.b`),
    ]) {
      const { status, body } = await responds(await open('GET', fields), ok('here'))
      expect([fields, status, body]).toEqual([fields, 200, 'here'])
    }
  },

  'a request without an endpoint id gets a 400': async ({ get, service }) => {
    for (const fields of [
      to('localhost'),
      to('127.0.0.1:8000'),
      to('[::1]:8000'),
      to('.b'),
      to('a', ''),
    ]) {
      const { status, headers, body } = await get(fields)
      expect([fields, status, body]).toEqual([fields, 400, '{"error":"missing endpoint id"}'])
      expect(headers['content-type']).toBe('application/json; charset=utf-8')
      expect(headers['x-content-type-options']).toBeUndefined()
    }
    expect(service.accepted).toBe(0)
  },

  'a request for an unknown endpoint gets a 502': async ({ get, service }) => {
    const none = errorResponse(502, 'no available upstreams')
    for (const fields of [
      to('unknown.b'),
      to('a.b', ENDPOINT.toUpperCase()),
      to('a.b', '__proto__'),
      to('constructor.b'),
    ]) {
      expect([fields, await get(fields)]).toMatchObject([fields, none])
    }
    expect(service.accepted).toBe(0)
  },

  'requests are balanced round-robin across upstreams': async ({ serve, get }) => {
    for (const name of ['a', 'b']) await serve(await named(name))
    let names = ''
    for (let i = 0; i < 6; i++) names += (await get()).body
    expect(['ababab', 'bababa']).toContain(names)
  },

  'a draining agent gets no new requests and completes those in flight': async (fixture) => {
    let finish: (() => void) | undefined
    const service = await startService(({ url }, response) => {
      response.flushHeaders()
      if (url === '/slow') finish = () => response.end('slow')
      else response.end('leaving')
    })
    const leaving = await fixture.serve(service, ['--grace-period', '1m'])
    const slow = fixture.send('GET', {}, '/slow')
    await slow.head()
    await fixture.serve(await named('other'))
    const stopped = leaving.stop()
    await expect.poll(async () => (await fixture.get()).body).toBe('other')
    for (let i = 0; i < 4; i++) expect((await fixture.get()).body).toBe('other')
    finish?.()
    expect((await slow.rest()).body).toBe('slow')
    await stopped
  },
}

export const UNUSUAL_ENDPOINT_CASES: ExchangeCases = {
  'endpoint ids with unusual names and characters are routed': async ({ open }) => {
    for (const id of UNUSUAL_ENDPOINTS) {
      const opened = await open('GET', to('a', Buffer.from(id).toString('latin1')))
      expect((await responds(opened, ok('here'))).body).toBe('here')
    }
  },
}

export const LEAVING_NODE_CASES: ExchangeCases = {
  'the node reports not ready and completes in-flight requests': async ({ open, node }) => {
    const opened = await open('GET')
    void node.stop()
    expect(await adminPage(node, '/ready')).toEqual({ status: 503, text: '' })
    expect((await adminPage(node, '/health')).status).toBe(200)
    expect(await responds(opened, ok('all'))).toMatchObject({ status: 200, body: 'all' })
  },
}

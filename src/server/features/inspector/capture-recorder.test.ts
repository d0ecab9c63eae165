import { beforeEach, expect, test, vi } from 'vitest'
import { asRouteKey } from '../../../cluster/route-key.ts'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import type { Outcome } from '../../routing/client-exchange.ts'
import { routeKeyOf } from '../../tenants/route-key.ts'
import { TenantDirectory } from '../../tenants/tenant-directory.ts'
import { CaptureRecorder } from './capture-recorder.ts'

const NOW = 1_000_000
const SHOP = asRouteKey('shop')
const TERMS = { id: 'a', untilMs: NOW + 60_000, keptUntilMs: NOW + 120_000 }

beforeEach(() => {
  vi.useFakeTimers({ now: NOW })
  return () => vi.useRealTimers()
})

function outcomeOf(endpointId = 'shop', tenantId?: string): Outcome {
  const request = {
    endpointId,
    ...(tenantId !== undefined && { tenantId }),
    method: 'POST',
    host: 'shop.example',
    target: '/a?key=s3cret',
    protocol: 'HTTP/1.1',
    fields: ['Authorization', 's3cret', 'X-Shop', 'berlin', 'Referer', 'http://a/?s3cret'],
  } as unknown as EdgeRequest
  return {
    request,
    status: 200,
    responseFields: ['Set-Cookie', 's3cret', 'X-Served-By', 'vm1'],
    requestBytes: 0,
    responseBytes: 3,
    attempts: 1,
    reason: undefined,
    cause: undefined,
  }
}

function recorderOf({ bodies = false } = {}) {
  const recorder = new CaptureRecorder({ nodeId: 'n1', bodies, tenants: new TenantDirectory([]) })
  const recorded = (routeKey = SHOP, id = 'a') => recorder.logOf(routeKey, id)?.page(0).requests
  return { recorder, recorded }
}

test('CaptureRecorder: records all fields without their secrets', () => {
  const { recorder, recorded } = recorderOf()
  expect(recorder.isActive).toBe(false)
  recorder.set(SHOP, TERMS)
  expect(recorder.isActive).toBe(true)
  expect(recorder.bodyObserver(outcomeOf().request)).toBeUndefined()
  recorder.finished(outcomeOf(), { durationMs: 5 })
  expect(recorded()).toMatchObject([
    {
      path: '/a',
      request_headers: { Authorization: ['[redacted]'], 'X-Shop': ['berlin'] },
      response_headers: { 'Set-Cookie': ['[redacted]'], 'X-Served-By': ['vm1'] },
    },
  ])
  expect(JSON.stringify(recorded())).not.toContain('s3cret')
})

test('CaptureRecorder: records the endpoint of its tenant and no other', () => {
  const { recorder, recorded } = recorderOf()
  const ofAcme = routeKeyOf('acme', 'shop')
  recorder.set(ofAcme, TERMS)
  recorder.finished(outcomeOf('shop'), { durationMs: 1 })
  recorder.finished(outcomeOf('shop', 'globex'), { durationMs: 1 })
  recorder.finished(outcomeOf('wiki', 'acme'), { durationMs: 1 })
  expect(recorded(ofAcme)).toEqual([])
  recorder.finished(outcomeOf('shop', 'acme'), { durationMs: 1 })
  // A quota refused it: the request does not have its tenant yet.
  recorder.finished({ ...outcomeOf('shop'), routeKey: ofAcme }, { durationMs: 1 })
  expect(recorded(ofAcme)).toHaveLength(2)
})

test('CaptureRecorder: a request in flight at the end is recorded, a later one not', () => {
  const { recorder, recorded } = recorderOf()
  recorder.set(SHOP, TERMS)
  vi.setSystemTime(TERMS.untilMs + 10_000)
  recorder.finished(outcomeOf(), { durationMs: 9_000 })
  expect(recorded()).toEqual([])
  recorder.finished(outcomeOf(), { durationMs: 11_000 })
  expect(recorded()).toHaveLength(1)
})

test('CaptureRecorder: a new capture and the expiry drop the requests', () => {
  const { recorder, recorded } = recorderOf()
  recorder.set(SHOP, TERMS)
  recorder.finished(outcomeOf(), { durationMs: 1 })
  recorder.set(SHOP, { ...TERMS, untilMs: NOW })
  expect(recorded()).toHaveLength(1)
  recorder.set(SHOP, { ...TERMS, id: 'b' })
  expect(recorded()).toBeUndefined()
  expect(recorded(SHOP, 'b')).toEqual([])
  vi.advanceTimersByTime(TERMS.keptUntilMs - NOW)
  expect(recorder.isActive).toBe(false)
})

test('CaptureRecorder: records bodies only where the setting allows it', () => {
  const { recorder, recorded } = recorderOf({ bodies: true })
  const outcome = outcomeOf()
  expect(recorder.bodyObserver(outcome.request)).toBeUndefined()
  recorder.set(SHOP, TERMS)
  const observer = recorder.bodyObserver(outcome.request)
  observer?.requestData(Buffer.from('question'))
  observer?.responseData(Buffer.from('answer'))
  recorder.finished(outcome, { durationMs: 1 })
  expect(recorded()).toMatchObject([
    { request_body: { text: 'question' }, response_body: { text: 'answer' } },
  ])
})

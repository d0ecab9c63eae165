import { brotliCompressSync, gzipSync } from 'node:zlib'
import { beforeEach, expect, test, vi } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import type { Outcome } from '../../proxy/routing/client-exchange.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import { CaptureRecorder, BODY_BYTES_MAX, BodyExcerpt } from './capture-recorder.ts'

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
    headers: ['Authorization', 's3cret', 'X-Shop', 'berlin', 'Referer', 'http://a/?s3cret'],
  } as unknown as EdgeRequest
  return {
    request,
    status: 200,
    responseHeaders: ['Set-Cookie', 's3cret', 'X-Served-By', 'vm1'],
    requestBytes: 0,
    responseBytes: 3,
    attempts: 1,
    reason: undefined,
    cause: undefined,
  }
}

function recorderOf({ bodies: capturesBodies = false } = {}) {
  const recorder = new CaptureRecorder({
    nodeId: 'n1',
    capturesBodies,
    tenants: new TenantDirectory([]),
  })
  const recorded = (routeKey = SHOP, id = 'a') =>
    recorder.getLog(routeKey, id)?.readPage(0).requests
  return { recorder, recorded }
}

test('CaptureRecorder: records all headers and redacts credentials', () => {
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

test('CaptureRecorder: records only the captured endpoint in the captured tenant', () => {
  const { recorder, recorded } = recorderOf()
  const ofAcme = toRouteKey('acme', 'shop')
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

test('CaptureRecorder: records a request that is in flight when the capture ends, but not a request that starts afterwards', () => {
  const { recorder, recorded } = recorderOf()
  recorder.set(SHOP, TERMS)
  vi.setSystemTime(TERMS.untilMs + 10_000)
  recorder.finished(outcomeOf(), { durationMs: 9_000 })
  expect(recorded()).toEqual([])
  recorder.finished(outcomeOf(), { durationMs: 11_000 })
  expect(recorded()).toHaveLength(1)
})

test('CaptureRecorder: discards recorded requests when a new capture starts or the capture expires', () => {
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

test('CaptureRecorder: records bodies only if body capture is enabled', () => {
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

function shown(pieces: readonly (string | Uint8Array)[], coding = '') {
  const excerpt = new BodyExcerpt()
  for (const piece of pieces) excerpt.add(Buffer.from(piece))
  return excerpt.toDocument(['Content-Encoding', coding])
}

test('BodyExcerpt: shows a body as text, and omits a missing body', () => {
  expect(shown(['{"a":', '"ä"}'])).toEqual({ text: '{"a":"ä"}', truncated: false })
  expect(shown([])).toBeUndefined()
  expect(shown([''])).toBeUndefined()
})

test('BodyExcerpt: keeps 4 KiB and marks a longer body as truncated', () => {
  const whole = 'x'.repeat(BODY_BYTES_MAX)
  expect(shown([whole])).toEqual({ text: whole, truncated: false })
  expect(shown([whole, 'y'])).toEqual({ text: whole, truncated: true })
  expect(shown(['y', whole])).toEqual({ text: `y${whole.slice(1)}`, truncated: true })
})

test('BodyExcerpt: a truncated multi-byte character does not make text count as binary', () => {
  const text = 'x'.repeat(BODY_BYTES_MAX - 1)
  expect(shown([`${text}ä`])).toEqual({ text, truncated: true })
})

test('BodyExcerpt: shows binary data as base64', () => {
  expect(shown([Buffer.of(0, 1, 2)])).toEqual({ base64: 'AAEC', truncated: false })
  expect(shown([Buffer.of(0xff)])).toEqual({ base64: '/w==', truncated: false })
})

test('BodyExcerpt: copies the bytes, since buffers are reused', () => {
  const buffer = Buffer.from('first')
  const excerpt = new BodyExcerpt()
  excerpt.add(buffer)
  buffer.fill('x')
  expect(excerpt.toDocument([])).toMatchObject({ text: 'first' })
})

test('BodyExcerpt: decodes the content encoding, even for a truncated body', () => {
  const long = Array.from({ length: 3_000 }, (_, i) => `line ${i * 7919}`).join('\n')
  for (const [coding, encode] of [
    ['gzip', gzipSync],
    ['br', brotliCompressSync],
  ] as const) {
    expect(shown([encode('short')], coding)).toEqual({ text: 'short', truncated: false })
    const coded = encode(long)
    expect(coded.length).toBeGreaterThan(BODY_BYTES_MAX)
    expect(shown([coded], coding)).toEqual({
      text: long.slice(0, BODY_BYTES_MAX),
      truncated: true,
    })
  }
})

test('BodyExcerpt: leaves a decompression bomb compressed', () => {
  const bomb = gzipSync(Buffer.alloc(3_000_000))
  expect(bomb.length).toBeLessThan(BODY_BYTES_MAX)
  expect(shown([bomb], 'gzip')).toEqual({ base64: bomb.toString('base64'), truncated: false })
  expect(shown(['not gzip'], 'gzip')).toEqual({ text: 'not gzip', truncated: false })
})

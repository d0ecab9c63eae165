import { expect, test } from 'vitest'
import type { CapturedRequestDocument } from './capture-operations.ts'
import { CaptureLog, mergePages, REQUEST_BYTES_MAX, REQUESTS_MAX } from './capture-log.ts'

function request(path: string, more: Partial<CapturedRequestDocument> = {}) {
  return { path, request_headers: {}, ...more } as CapturedRequestDocument
}

/** All paths from a place on, page by page. */
function pathsOf(log: CaptureLog, from = 0): string[] {
  const page = log.readPage(from)
  const paths = page.requests.map(({ path }) => path)
  return page.hasMore ? [...paths, ...pathsOf(log, page.last)] : paths
}

test('CaptureLog: a reader gets each request exactly once, including those added later', () => {
  const log = new CaptureLog()
  expect(log.readPage(0)).toMatchObject({ requests: [], hasMore: false, last: 0 })
  log.add(request('/1'))
  log.add(request('/2'))
  const { requests, last } = log.readPage(0)
  expect(requests).toEqual([request('/1'), request('/2')])
  log.add(request('/3'))
  expect(log.readPage(last)).toMatchObject({ requests: [{ path: '/3' }], total: 3, dropped: 0 })
})

test('CaptureLog: paginates when the captured requests do not fit in one page', () => {
  const log = new CaptureLog()
  const paths = Array.from({ length: 20 }, (_, i) => `/${i}`.padEnd(50_000, 'x'))
  for (const path of paths) log.add(request(path))
  expect(log.readPage(0).requests).toHaveLength(2)
  expect(pathsOf(log)).toEqual(paths)
})

test('CaptureLog: evicts the oldest requests when the count or byte limit is exceeded', () => {
  const many = new CaptureLog()
  for (let i = 0; i < REQUESTS_MAX + 2; i++) many.add(request(`/${i}`))
  expect(many.readPage(0)).toMatchObject({ total: REQUESTS_MAX, dropped: 2 })
  expect(pathsOf(many)[0]).toBe('/2')
  expect(pathsOf(many, REQUESTS_MAX)).toEqual([`/${REQUESTS_MAX}`, `/${REQUESTS_MAX + 1}`])

  const large = new CaptureLog()
  for (let i = 0; i < 300; i++) large.add(request('x'.repeat(60_000)))
  const { total, dropped } = large.readPage(0)
  expect(total + dropped).toBe(300)
  expect(total).toBe(
    Math.floor((8 * 1024 * 1024) / JSON.stringify(request('x'.repeat(60_000))).length),
  )
})

test('CaptureLog: an oversized request is stored with its request line but without its headers', () => {
  const log = new CaptureLog()
  const headers = { 'X-Long': ['x'.repeat(REQUEST_BYTES_MAX)] }
  log.add(request('/a', { status: 431, request_headers: headers }))
  expect(log.readPage(0).requests).toMatchObject([{ path: '/a', status: 431, request_headers: {} }])
})

test('mergePages: defers entries that exceed the page size limit to the next page', () => {
  const logs = Array.from({ length: 20 }, () => new CaptureLog())
  for (const log of logs) log.add(request('x'.repeat(60_000)))
  const parts = mergePages(logs.map((log) => log.readPage(0)))
  expect(parts.filter(({ requests }) => requests.length > 0)).toHaveLength(17)
  expect(parts[19]).toMatchObject({ last: 0, hasMore: true })
})

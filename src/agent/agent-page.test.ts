import { gzipSync } from 'node:zlib'
import { expect, onTestFinished, test } from 'vitest'
import { createMetricsServer } from '#io/metrics/metrics-server.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { AgentPage } from './agent-page.ts'
import { OwnerCheck } from './inspector/owner-check.ts'
import { RequestHistory } from './inspector/request-history.ts'

const FILE = { contentType: 'text/plain', hash: 'a', gzip: gzipSync('page').toString('base64') }
const PATHS = ['/ui/', '/ui/app.js', '/ui/state', '/ui/requests/1']

/** By default, the system has no socket tables, like macOS, Windows and WSL 1. */
async function startPage({ readSockets = async () => [], users = 'owner' } = {}) {
  const page = new AgentPage({
    users,
    ownerCheck: new OwnerCheck({ ownerUids: [0], isWsl: false, readSockets }),
    files: { 'index.html': FILE, 'app.js': FILE },
    listeners: () => [],
    history: new RequestHistory(0),
    connectUrl: '',
  })
  const server = createMetricsServer(new Metrics(), () => true, page)
  onTestFinished(() => server.close())
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  const origin = `http://127.0.0.1:${port}`
  const status = async (path, options) => (await fetch(origin + path, options)).status
  return { origin, status, prefix: await page.getPathPrefix() }
}

test('on a system that does not identify users, the page requires its secret', async () => {
  const { status, prefix } = await startPage()
  expect(prefix).toMatch(/^\/[\da-f]{32}$/)
  const earlierRun = await startPage()
  for (const wrong of ['', earlierRun.prefix]) {
    for (const path of ['/', ...PATHS]) expect(await status(wrong + path)).toBe(403)
    expect(await status(`${wrong}/ui/requests/1/repeat`, { method: 'POST' })).toBe(403)
  }
  expect(await status(`${prefix.slice(0, -1)}/ui/state`)).toBe(404)
  expect(await status('/health')).toBe(200)
})

test('the secret URL leads to the page, and serves its files and API to the same origin', async () => {
  const { origin, status, prefix } = await startPage()
  for (const path of ['', '/', '/ui'])
    expect((await fetch(origin + prefix + path)).url).toBe(`${origin}${prefix}/ui/`)
  const statuses = await Promise.all(PATHS.map((path) => status(prefix + path)))
  expect(statuses).toEqual([200, 200, 200, 404])
  for (const headers of [{ origin: 'https://other.example' }, { 'x-forwarded-for': '192.0.2.1' }])
    expect(await status(`${prefix}/ui/state`, { headers })).toBe(403)
})

test.each([
  ['every user is admitted', { users: 'all' }, 200],
  ['the system has socket tables', { readSockets: async () => ['another socket'] }, 403],
  ['the tables are unreadable', { readSockets: () => Promise.reject(new Error('EMFILE')) }, 403],
])('the URL has no secret if %s', async (_name, options, expectedStatus) => {
  const { status, prefix } = await startPage(options)
  expect([prefix, await status('/ui/state')]).toEqual(['', expectedStatus])
})

import { gzipSync } from 'node:zlib'
import { expect, onTestFinished, test } from 'vitest'
import { LocalServer } from '../edge/local-server.ts'
import { StaticPages } from './static-pages.ts'

const file = (text: string, hash: string) => ({
  contentType: 'text/plain',
  hash,
  gzip: gzipSync(text).toString('base64'),
})

const FILES = { 'index.html': file('the page', 'h1'), 'app-NEW1.js': file('the program', 'h2') }

/** Serves the files, and returns a function that fetches one by name. */
async function serve(files: ConstructorParameters<typeof StaticPages>[0]) {
  const pages = new StaticPages(files)
  const server = new LocalServer({
    name: 'test',
    timeoutMs: 10_000,
    handler: { respond: (request) => pages.respond(request, request.url.slice(1)) },
  })
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(async () => server.close())
  return async (name: string, init: RequestInit = {}) =>
    fetch(`http://127.0.0.1:${port}/${name}`, init)
}

test('StaticPages: index.html is revalidated on every load, and hashed assets are cached as immutable', async () => {
  const get = await serve(FILES)
  const page = await get('')
  expect(await page.text()).toBe('the page')
  expect(page.headers.get('cache-control')).toBe('no-cache')
  expect(page.headers.get('content-security-policy')).not.toContain('unsafe')
  const program = await get('app-NEW1.js')
  expect(await program.text()).toBe('the program')
  expect(program.headers.get('cache-control')).toContain('immutable')
})

test('StaticPages: a matching If-None-Match gets a 304', async () => {
  const get = await serve(FILES)
  const { status } = await get('', { headers: { 'if-none-match': '"h0", "h1"' } })
  expect(status).toBe(304)
})

test.each(['identity', 'gzip;q=0', 'br, gzip'])(
  'StaticPages: negotiates gzip for Accept-Encoding: %s',
  async (encodings) => {
    const get = await serve(FILES)
    const response = await get('', { headers: { 'accept-encoding': encodings } })
    expect(response.headers.get('content-encoding')).toBe(encodings === 'br, gzip' ? 'gzip' : null)
    expect(await response.text()).toBe('the page')
  },
)

test("StaticPages: a request for an asset from another release gets the current release's file, uncached", async () => {
  const get = await serve(FILES)
  const response = await get('app-OLD1.js')
  expect(await response.text()).toBe('the program')
  expect(response.headers.get('cache-control')).toBe('no-cache')
})

test('StaticPages: returns errors for an unknown file, a POST and a missing build', async () => {
  const get = await serve(FILES)
  expect((await get('other')).status).toBe(404)
  expect((await get('', { method: 'POST' })).status).toBe(405)
  const empty = await serve({})
  expect(await (await empty('')).text()).toContain('npm run build')
})

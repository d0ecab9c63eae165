import { execFile } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { existsSync } from 'node:fs'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import type { RequestContentDocument } from '#agent/agent-document.ts'
import { bodyOf, openRequest, responseTo, send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { agentOfConfig, startAgent, startServer } from '../../support/piko/piko.ts'
import { eventually } from '../../support/runner/eventually.ts'

const run = promisify(execFile)
const SHELLS = ['sh', 'bash', 'zsh', 'fish'].map((name) => `/bin/${name}`).filter(existsSync)
const ALL_BYTES = Buffer.from(Array.from({ length: 256 }, (_, i) => i))
const sign = (body: Buffer | string) => createHmac('sha256', 'key').update(body).digest('hex')

/** Starts an agent in front of a service that verifies webhook signatures. */
async function startReceiver(extraFlags: string[] = []) {
  const { proxy, upstream } = (await startServer()).addresses
  const service = await HttpService.start(async (request, response) => {
    if (request.url === '/early') return response.end()
    if (request.url === '/reset') return response.destroy()
    const isValid = sign(await bodyOf(request)) === request.headers['x-signature']
    response.writeHead(isValid ? 200 : 400, { 'content-encoding': 'gzip' })
    return response.end(gzipSync(isValid ? 'verified' : 'forged'))
  })
  const flags = ['--server.enabled=true', '--server.bind-addr=127.0.0.1:0', ...extraFlags]
  const { agent, log } = await startAgent(upstream, service, { flags })
  const port = Number((await log.entry('serving metrics', () => true)).port)
  const url = `http://127.0.0.1:${port}/ui/requests`
  const content = async (id: number) =>
    (await (await fetch(`${url}/${id}`)).json()) as RequestContentDocument
  const replay = async (id: number) =>
    (await fetch(`${url}/${id}/repeat`, { method: 'POST' })).json()
  const publishPage = (settings = {}) =>
    agent.reload(agentOfConfig(upstream, { port }, { endpointIds: ['page'], flags, settings }))
  return { proxy, service, port, url, content, replay, publishPage }
}

test('a signed webhook is captured and replayed, and its signature still verifies', async () => {
  const { proxy, service, content, replay } = await startReceiver()
  const text = '{ "id":1234567890123456789,\r\n"name":"é" }\n'
  const cases = [
    [Buffer.from(text), {}],
    [gzipSync(text), { 'Content-Encoding': 'gzip' }],
    [Buffer.from(text), { 'Transfer-Encoding': 'chunked', Trailer: 'X-Sum' }],
  ] as const
  for (const [index, [body, extraHeaders]] of cases.entries()) {
    const headers = { 'X-SIGNature': sign(body), 'X-Twice': ['a', 'é'], ...extraHeaders }
    const request = openRequest(proxy, { method: 'POST', path: '/a//b?c=%2f', headers })
    request.addTrailers({ 'X-Sum': '7' })
    await bodyOf(await responseTo(request.end(body)))
    const id = 2 * index + 1
    expect(await replay(id)).toMatchObject({ status: 200, repeats: id })
    const [original, replayed] = service.requests
      .slice(-2)
      .map(({ url, rawHeaders, rawTrailers }) => ({ url, rawHeaders, rawTrailers }))
    expect(replayed).toEqual(original)
    for (const shown of [await content(id), await content(id + 1)])
      expect(shown).toMatchObject({ request_body: { text }, response_body: { text: 'verified' } })
  }
  expect(service.requests.at(-1)?.rawTrailers).toEqual(['X-Sum', '7'])
})

test('a partial request is not replayed, and a failed replay says why', async () => {
  const { proxy, content, replay } = await startReceiver()
  const request = openRequest(proxy, { method: 'POST', path: '/early' })
  request.write('half')
  await eventually(async () =>
    expect(await replay(1)).toMatchObject({ error: expect.stringContaining('arriving') }),
  )
  request.on('error', () => {}).destroy()
  const error = 'it ended before the agent had read its whole body'
  await eventually(async () =>
    expect(await replay(1)).toMatchObject({ error: `it cannot be repeated: ${error}` }),
  )
  expect(await content(1)).toMatchObject({ curl: { error } })
  await send(proxy, { method: 'POST', path: '/reset' })
  expect(await replay(2)).toMatchObject({ status: 502, reason: expect.any(String) as string })
})

test('the curl command reproduces a request in every shell, without credentials', async () => {
  const { proxy, service, content } = await startReceiver(['--request-headers.set=X-Rule: s3cret'])
  const syntax = `\\'; echo a; '"$(echo b)" \`echo c\` !! %s \\`
  const cases = [
    ['/a?b=1&c=2', '@missing-file'],
    ["/./a?b[1-2]={c,d}'", syntax],
    ['/', Buffer.concat([Buffer.from('-'), ALL_BYTES, Buffer.from('\n')])],
    ['/', ''],
  ] as const
  for (const [index, [path, body]] of cases.entries()) {
    const odd = { 'x-a': syntax, 'x-b': `é\t${syntax}`, "x-'`$": '', 'accept-encoding': 'gzip' }
    const headers = { ...odd, 'x-signature': sign(body), cookie: 's3cret' }
    await send(proxy, { method: 'POST', path, headers }, Buffer.from(body))
    const expected = { ...service.requests.at(-1)?.headers, cookie: undefined, 'x-rule': undefined }
    const { curl } = await content(index + 1)
    if ('error' in curl) throw new Error(curl.error)
    expect(curl.omitted_headers).toEqual(['cookie', 'X-Rule'])
    expect(curl.command).toMatch(/^[ -~]+$/)
    for (const shell of SHELLS) {
      expect((await run(shell, ['-c', curl.command])).stdout).toBe('verified')
      expect(service.requests.at(-1)?.url).toBe(path)
      expect(service.requests.at(-1)?.headers).toEqual(expected)
    }
  }
})

test('bodies are refused to other sites, other host names and proxies', async () => {
  const { proxy, port, url, publishPage } = await startReceiver()
  await send(proxy, { method: 'POST' }, 'private')
  const get = async (path: string, headers = {}) =>
    send({ host: '127.0.0.1', port }, { path, headers })
  for (const headers of [
    { host: 'localhost.example' },
    { origin: 'http://127.0.0.1:1' },
    { 'sec-fetch-site': 'same-site' },
    { 'x-forwarded-for': '192.0.2.1' },
    { 'x-real-ip': '192.0.2.1' },
  ])
    expect(await get('/ui/requests/1', headers)).toMatchObject({ status: 403 })
  const { stdout } = await run('curl', ['--noproxy', '*', '--http1.0', `${url}/1`])
  expect(stdout).toContain('bodies are hidden')
  expect(String((await get('/ui/state')).body)).not.toContain('private')
  expect(await get('/ui/requests/2')).toMatchObject({ status: 404 })
  expect(await get('/ui/requests/1')).toMatchObject({ status: 200 })
  publishPage({ protocol: 'network', addr: undefined, allow: ['127.0.0.1:1'] })
  expect(await get('/ui/requests/1')).toMatchObject({ status: 200 })
  publishPage({ protocol: 'network', addr: undefined, allow: [`127.0.0.1:${port}`] })
  expect(await get('/ui/requests/1')).toMatchObject({ status: 403 })
  publishPage({ protocol: 'tcp' })
  expect(await get('/ui/requests/1')).toMatchObject({ status: 403 })
  expect(await get('/ui/state')).toMatchObject({ status: 200 })
})

test('an edited replay keeps hidden headers, and an invalid edit sends nothing', async () => {
  const { proxy, service, url, content } = await startReceiver()
  const headers = { authorization: 'Bearer s3cret', 'content-encoding': 'gzip' }
  await send(proxy, { method: 'POST', headers }, gzipSync('old'))
  const edit = async (changes, options = {}) =>
    fetch(`${url}/1/repeat`, { method: 'POST', body: JSON.stringify(changes), ...options })
  const shown = (await content(1)).editable_headers
  expect(shown).not.toContain('s3cret')
  for (const invalid of [
    null,
    { path: '/' },
    { body: 1 },
    { body: 'x'.repeat(65_537) },
    { method: 'GET /' },
    { headers: `${shown}\nno colon` },
    { headers: `${shown}\nX-A: a\rb` },
    { headers: `${shown}\nX-Copy: [redacted]` },
  ])
    expect((await edit(invalid)).status).toBe(400)
  expect((await edit({ body: '' }, { headers: { 'x-real-ip': '192.0.2.1' } })).status).toBe(403)
  expect(service.requests).toHaveLength(1)
  const signed = (body) => `${shown}\nX-Signature: ${sign(body)}`
  for (const changes of [
    { headers: signed(gzipSync('old')) },
    { method: 'PUT', target: '/é b', headers: signed('né'), body: 'né' },
  ])
    expect(await (await edit(changes)).json()).toMatchObject({ status: 200, edited: true })
  const { method, url: target, headers: sent } = service.requests.at(-1)
  expect([method, target, sent.authorization]).toEqual(['PUT', '/%C3%A9%20b', 'Bearer s3cret'])
  expect(sent).not.toHaveProperty('content-encoding')
})

test('another local user can read the metrics, but cannot read or replay requests', async ({
  skip,
}) => {
  if (process.platform !== 'linux' || process.getuid() !== 0) skip('needs root on Linux')
  const { proxy, service, port, content } = await startReceiver()
  await send(proxy, { method: 'POST', path: '/pay' }, 'secret')
  expect(await content(1)).toMatchObject({ request_body: { text: 'secret' } })
  const curl = async (path, ...options) => {
    const words = ['-qs', '--noproxy', '*', '-w', '%{http_code}', ...options]
    const url = `http://127.0.0.1:${port}${path}`
    return (await run('curl', [...words, url], { uid: 12_346, cwd: '/' })).stdout
  }
  for (const path of ['/metrics', '/health', '/ready']) expect(await curl(path)).toMatch(/200$/)
  for (const call of [['/ui/state'], ['/ui/requests/1'], ['/ui/requests/1/repeat', '-XPOST']])
    expect(await curl(...call)).toMatch(/or as root.*403$/s)
  expect(service.requests).toHaveLength(1)
})

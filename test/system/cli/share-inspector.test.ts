import { execFile } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { createServer, request as httpRequest } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { bodyOf, responseTo } from '../../support/http/http-client.ts'
import { freeAddress } from '../../support/piko/cluster.ts'
import { startServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { eventually } from '../../support/runner/eventually.ts'

const HAS_IPV6 = Object.values(networkInterfaces())
  .flat()
  .some(({ address }) => address === '::1')
const sign = (body) => createHmac('sha256', 'key').update(body).digest('hex')
const verify = async (request, response) =>
  response
    .writeHead(sign(await bodyOf(request)) === request.headers['x-signature'] ? 200 : 400)
    .end()

/** Runs `piko http` for a port on which nothing listens until `serve` is called. */
async function startShare({
  scheme = 'http',
  flags = ['--inspector-addr=127.0.0.1:0'],
  env = {},
} = {}) {
  const { proxy, upstream } = (await startServer()).addresses
  const { port } = await freeAddress()
  const words = ['http', `${scheme}://127.0.0.1:${port}`, `--url=http://127.0.0.1:${upstream.port}`]
  const home = { XDG_CONFIG_HOME: mkdtempSync(join(tmpdir(), 'piko-share-')) }
  const program = new RunningProgram([BUNDLE, ...words, '--json', ...flags], { ...home, ...env })
  const { url, inspector_url: inspector } = JSON.parse((await program.line(/^\{.*/))[0])
  const call = async (path, method = 'GET') =>
    (await fetch(`${inspector}/ui/${path}`, { method })).json()
  const headers = { host: new URL(url).host, connection: 'keep-alive' }
  return {
    inspector,
    program,
    list: async () => (await call('state')).requests,
    replay: async ({ id }, query = '') => call(`requests/${id}/repeat${query}`, 'POST'),
    open: (method, path, extraHeaders = {}) =>
      httpRequest({
        ...proxy,
        agent: false,
        method,
        path,
        headers: { ...headers, ...extraHeaders },
      }),
    async serve(handler) {
      const server = scheme === 'h2c' ? createHttp2Server(handler) : createServer(handler)
      onTestFinished(() => void server.close())
      await once(server.listen(port, '127.0.0.1'), 'listening')
    },
  }
}

/**
 * Sends webhooks with a length, chunked, and with Expect in turn. Each body is completed only once
 * the agent has the response. Returns the statuses.
 */
async function sendSlowWebhooks(share, count, path = '/hook') {
  // Connect to the inspector before the agent's wait for the bodies begins.
  await share.list()
  const webhooks = Array.from({ length: count }, (_, i) => {
    const body = String(i).padEnd(i < 3 ? 65_536 : 2_000, 'x')
    const length = { 'content-length': body.length }
    const framing = [length, {}, { ...length, expect: '100-continue' }][i % 3]
    const request = share.open('POST', path, { ...framing, 'x-signature': sign(body) })
    if (framing.expect) request.on('continue', () => request.end(body))
    else request.write(body.slice(0, 1_000))
    const finish = () => framing.expect ?? request.end(body.slice(1_000))
    return { finish, response: responseTo(request) }
  })
  await eventually(async () => {
    const answered = (await share.list()).filter(
      ({ target, status }) => target === path && status > 0,
    )
    expect(answered).toHaveLength(count)
  })
  for (const { finish } of webhooks) finish()
  return Promise.all(
    webhooks.map(async ({ response }) => {
      await bodyOf(await response)
      return (await response).statusCode
    }),
  )
}

test('100 of 100 webhooks that arrive while the service is down replay with a valid signature', async () => {
  const share = await startShare()
  for (let batch = 0; batch < 10; batch++)
    expect(await sendSlowWebhooks(share, 10, `/hook/${batch}`)).toEqual(Array(10).fill(502))
  await share.serve(verify)
  const requests = await share.list()
  expect(requests).toHaveLength(100)
  for (const request of requests) expect(await share.replay(request)).toMatchObject({ status: 200 })
})

test.each(['http', 'h2c'])(
  '%s: a webhook can be replayed after each kind of early outcome',
  async (scheme) => {
    const share = await startShare({ scheme })
    expect(await sendSlowWebhooks(share, 3)).toEqual([502, 502, 502])
    let handler
    await share.serve((request, response) => handler(request, response))
    for (const status of [404, 202, 502]) {
      handler = (_request, response) =>
        status === 502
          ? response.destroy(new Error('crash'))
          : response.writeHead(status).end('early')
      expect(await sendSlowWebhooks(share, 3, `/${status}`)).toEqual([status, status, status])
    }
    handler = verify
    for (const request of await share.list())
      expect(await share.replay(request)).toMatchObject({ status: 200 })
  },
)

test('a failed webhook outlasts an open tab and a page load with 300 modules', async () => {
  const share = await startShare()
  await sendSlowWebhooks(share, 1)
  const tab = [{ connection: 'upgrade', upgrade: 'websocket' }, { 'sec-fetch-site': 'same-origin' }]
  await Promise.all(
    Array.from({ length: 200 }, async (_, i) =>
      bodyOf(await responseTo(share.open('GET', `/?t=${i}`, tab[i % 2]).end())),
    ),
  )
  await share.serve((_request, response) =>
    response.setHeader('content-type', 'text/javascript').end(),
  )
  await Promise.all(
    Array.from({ length: 300 }, async (_, i) =>
      bodyOf(await responseTo(share.open('GET', `/@id/${i}`).end())),
    ),
  )
  const requests = await share.list()
  expect(requests).toHaveLength(100)
  expect(requests.at(-1)).toMatchObject({ target: '/hook', status: 502, request_bytes: 65_536 })
})

test.for([
  ['127.0.0.1', 'owner', '403'],
  ['[::1]', 'owner', '403'],
  ['127.0.0.1', 'all', '200'],
])(
  'on %s with --inspector-users %s, another user gets %s',
  async ([host, users, status], { skip }) => {
    if (process.platform !== 'linux' || process.getuid() !== 0) skip('needs root on Linux')
    if (host === '[::1]' && !HAS_IPV6) skip('needs IPv6')
    const flags = [
      `--inspector-addr=${host}:0`,
      ...(users === 'all' ? ['--inspector-users=all'] : []),
    ]
    const share = await startShare({ flags, env: { SUDO_UID: '12345' } })
    await sendSlowWebhooks(share, 1)
    const curl = async (uid, path, ...options) => {
      const words = [
        '-qsg',
        '--noproxy',
        '*',
        '-w',
        '%{http_code}',
        ...options,
        `${share.inspector}/ui/${path}`,
      ]
      return (await promisify(execFile)('curl', words, { uid, cwd: '/' })).stdout.slice(-3)
    }
    const calls = [['state'], ['requests/1'], ['requests/1/repeat', '-d', '{"body":""}']]
    if (HAS_IPV6 && host === '127.0.0.1')
      calls.push(['state', '--connect-to', '::[::ffff:127.0.0.1]:'])
    for (const call of calls)
      expect([await curl(12_345, ...call), await curl(12_346, ...call)]).toEqual(['200', status])
  },
)

test.each([
  ['--inspector-addr=0.0.0.0:4040', 'only on loopback'],
  ['--inspector-addr=localhost:3000', 'other than the shared one'],
  ['--inspector-max-body-bytes=26MiB', '25MiB'],
  ['--inspector-max-body-bytes=0', '64KiB'],
])('%s is refused', async (flag, message) => {
  expect((await runPiko(['http', '3000', flag])).stderr).toContain(message)
})

test('--inspector-max-body-bytes raises the replay limit, and the error names it', async () => {
  const flags = ['--inspector-addr=127.0.0.1:0', '--inspector-max-body-bytes=2MiB']
  const share = await startShare({ flags })
  const post = async (size) => {
    const body = Buffer.alloc(size, 'abcdefg')
    const request = share.open('POST', '/', { 'x-signature': sign(body) })
    await bodyOf(await responseTo(request.end(body)))
  }
  await post(2 ** 21)
  await share.serve(verify)
  await post(2 ** 21 + 1)
  expect(await share.replay({ id: 1 })).toMatchObject({ status: 200 })
  expect((await share.replay({ id: 2 })).error).toContain('--inspector-max-body-bytes')
  expect(await (await fetch(`${share.inspector}/ui/requests/1`)).json()).toMatchObject({
    request_body: { truncated: true, notes: ['Only the first 1 MiB is shown.'] },
    curl: { error: 'its body is too long for a command line' },
  })
})

test("a replay is listed while it runs, and the listener's timeout spares a stream", async () => {
  const share = await startShare({ flags: ['--inspector-addr=127.0.0.1:0', '--timeout=1s'] })
  for (const path of ['/events', '/hang']) await responseTo(share.open('GET', path).end())
  await share.serve(({ url }, response) => url === '/events' && response.write('event'))
  expect(await share.replay({ id: 1 }, '?wait=false')).toMatchObject({ id: 3, pending: true })
  expect(await share.replay({ id: 2 })).toMatchObject({ reason: 'no response within 1s' })
  expect((await share.list())[1]).toMatchObject({ id: 3, pending: true, status: 200 })
  expect((await share.program.stop('SIGINT')).code).toBe(0)
})

test('requests without the password do not evict an admitted one', async () => {
  const share = await startShare({ flags: ['--inspector-addr=127.0.0.1:0', '--password=s3cret'] })
  await responseTo(share.open('GET', '/in', { authorization: `Basic ${btoa('x:s3cret')}` }).end())
  for (let i = 0; i < 100; i++) await bodyOf(await responseTo(share.open('GET', '/').end()))
  expect((await share.list()).at(-1).target).toBe('/in')
})

test('header values are shown as UTF-8, or else as Latin-1', async () => {
  const share = await startShare()
  const names = [Buffer.from('Zoë').toString('latin1'), 'Zoë']
  await responseTo(share.open('GET', '/', { 'x-name': names }).end())
  expect(Object.values((await share.list())[0].request_headers)).toContainEqual(['Zoë', 'Zoë'])
})

test('the duration includes the time for which a response was held', async () => {
  const share = await startShare()
  const request = share.open('POST', '/')
  const response = responseTo(request)
  request.write('half')
  await expect.poll(share.list).toMatchObject([{ status: 502 }])
  const [held] = await share.list()
  request.end()
  await response
  const printed = JSON.parse((await share.program.line(/^\{"type":"request".*/))[0])
  for (const finished of [printed, ...(await share.list())])
    expect(finished.duration_ms).toBeGreaterThanOrEqual(Math.floor(held.duration_ms))
})

import { writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { startNodeProcess } from '../../support/piko/cluster.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { basic } from '../../support/auth/htpasswd.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { sendHttp2, connectHttp2 } from '../../support/http2/http2-client.ts'
import { settingsFile, startAgentOf, startServer } from '../../support/piko/piko.ts'

const BROWSER = { accept: 'text/html,*/*;q=0.8', 'upgrade-insecure-requests': '1' }
const JAVA = { accept: 'text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2' }

/** The host's first label, the path, the status, the page's title and the JSON. */
const ERRORS = [
  ['paths', '/', 404, 'Page not found', '{"error":"no endpoint has this path of the host"}'],
  ['locked', '/', 401, 'Sign-in required', '{"error":"password required"}'],
  ['absent', '/', 502, 'Service offline', '{"error":"no available upstreams"}\n'],
  ['down', '/', 502, 'Service unreachable', '{"error":"upstream unreachable"}\n'],
  ['web', '/crash', 502, 'Service failed', '{"error":"upstream unreachable"}\n'],
  [
    'web',
    '/..%2f',
    400,
    'Invalid request',
    '{"error":"the request could leave the path of the service"}',
  ],
  ['web', '/_piko/v1/tcp/%ff', 400, 'Invalid request', '{"error":"invalid endpoint id"}'],
]

test('browsers get a page for errors of the node and the agent, and programs get JSON', async () => {
  const hosts = [{ host: 'paths.example.com', path: '/api', endpoint: 'api' }]
  const node = await startServer([], JSON.stringify({ proxy: { hosts } }))
  const { proxy, upstream } = node.addresses
  const service = await HttpService.start(({ url, socket }, response) => {
    if (url === '/base/crash') socket.destroy()
    else response.writeHead(Number(url.slice(-3))).end('{"error":"mine"}')
  })
  onTestFinished(async () => service.close())
  const settings = { addr: `http://127.0.0.1:${service.port}/base` }
  await startAgentOf(upstream, service, { endpointIds: ['web'], settings })
  await startAgentOf(upstream, service, { endpointIds: ['locked'], settings: { password: 'pw' } })
  const stopped = await HttpService.start(() => {})
  await startAgentOf(upstream, stopped, { endpointIds: ['down'] })
  await stopped.close()
  const session = await connectHttp2(proxy)
  const clients = [
    async (host, path, headers, method) =>
      send(proxy, { method, path, headers: { ...headers, host } }),
    async (host, path, headers, method) =>
      sendHttp2(session, { ...headers, ':authority': host, ':path': path, ':method': method }),
  ]
  for (const client of clients) {
    const ask = async (name, path, headers, method = 'GET') =>
      client(`${name}.example.com`, path, { ...headers, 'x-piko-endpoint': '' }, method)
    for (const [name, path, status, title, json] of ERRORS) {
      const page = await ask(name, path, BROWSER)
      const id = String(page.headers['x-request-id'])
      expect(page).toMatchObject({
        status,
        headers: { 'content-type': 'text/html; charset=utf-8' },
      })
      expect(String(page.body)).toContain(`<h1>${title}</h1>`)
      expect(String(page.body)).toContain(`<code>${id}</code>`)
      expect(String(page.body)).not.toContain('127.0.0.1')
      await node.log.mentions(id)
      const head = await ask(name, path, BROWSER, 'HEAD')
      expect(head).toMatchObject({ status, headers: { 'content-length': `${page.body.length}` } })
      const program = await ask(name, path, JAVA)
      expect([program.status, String(program.body)]).toEqual([status, json])
      expect(program.headers).not.toHaveProperty('x-piko-failure')
      const challenge = status === 401 ? 'Basic realm="piko", charset="UTF-8"' : undefined
      for (const { headers } of [page, program]) expect(headers['www-authenticate']).toBe(challenge)
    }
    for (const status of [400, 401, 404, 429, 502]) {
      const own = await ask('web', `/${status}`, BROWSER)
      expect([own.status, String(own.body)]).toEqual([status, '{"error":"mine"}'])
    }
  }
  const guess = async (_, i) =>
    send(proxy, { headers: { ...BROWSER, ...basic('ann', `${i}`), 'x-piko-endpoint': 'locked' } })
  const guesses = await Promise.all(Array.from({ length: 15 }, guess))
  const limited = guesses.find(({ status }) => status === 429)
  expect(String(limited.body)).toContain('<h1>Too many requests</h1>')
  expect(limited.headers['retry-after']).toMatch(/^\d+$/)
  const malformed = 'HEAD / HTTP/1.1\r\nSec-Fetch-Mode: navigate\r\nContent-Length: x\r\n\r\n'
  const response = await text(connect(proxy.port, '127.0.0.1').end(malformed))
  expect(response).toMatch(/^HTTP\/1.1 400 .*text\/html.*\r\n\r\n$/s)
})

test('workers serve the template file, and follow its changes', async () => {
  const file = settingsFile('<p>{{status}} {{request_id}} é')
  const node = await startNodeProcess('n1', ['--workers=2', `--proxy.error-page-file=${file}`])
  const headers = { ...BROWSER, 'x-request-id': '<b>' }
  const load = async () => String((await send(node.proxy, { headers })).body)
  expect(await load()).toBe('<p>502 &#60;b&#62; é')
  writeFileSync(file, '<h2>{{title}}')
  await eventually(async () => expect(await load()).toBe('<h2>Service offline'))
})

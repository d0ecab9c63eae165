import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { prepareBalancer, shareProxyPort } from '#benchmarks/overload/documented-balancer.ts'
import { openRequest, responseTo, send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { freeAddress } from '../support/piko/cluster.ts'
import { ENDPOINT, startAgent, startServer } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { startListening } from '../support/servers/other-proxies.ts'

const missing = ['nginx', 'haproxy'].find((program) => spawnSync(program, ['-v']).error)
skipTestsIf(missing && `${missing} is not installed`)

test.each([
  ['nginx', 502],
  ['haproxy', 503],
])(
  "the manual's %s configuration limits requests, but not agents or WebSockets",
  async (balancer, refusal) => {
    const front = await freeAddress()
    const { flags, token } = await shareProxyPort(front.port)
    const { addresses, log } = await startServer(flags)
    const directory = mkdtempSync(join(tmpdir(), 'piko-balancer-'))
    const nodes = [{ proxy: addresses.proxy.port, admin: addresses.admin.port }]
    const [program, ...args] = prepareBalancer({
      balancer,
      requestsMax: 1,
      directory,
      port: front.port,
      nodes,
    })
    const child = spawn(program, args, { stdio: 'inherit' })
    const service = await HttpService.start((_, response) => void response.write('endless'))
    onTestFinished(async () => {
      if (child.kill()) await once(child, 'exit')
      await service.close()
      rmSync(directory, { recursive: true })
    })
    new WebSocketServer({ server: service.server }).on('connection', (socket) => socket.close())
    await startAgent(front, service, { flags: ['--connect.token', token] })
    await log.logged('upstream connected')

    const stream = (await responseTo(openRequest(front).end())).on('error', () => {})
    expect([stream.statusCode, (await send(front)).status]).toEqual([200, refusal])
    const enrollment = await fetch(`http://127.0.0.1:${front.port}/piko/v1/enroll`)
    expect(enrollment.headers.get('content-type')).toContain('json')
    const headers = { 'x-piko-endpoint': ENDPOINT }
    await once(new WebSocket(`ws://127.0.0.1:${front.port}`, { headers }), 'close')
  },
)

/** Saves the demo's configuration with only its proxy port, and returns the command to run it. */
function prepareDemo({ directory, port, nodes: [node] }) {
  const temporaryPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (kind) => `${kind}_temp_path ${kind};`,
  )
  const config = readFileSync('docs/demo/nginx/nginx.conf', 'utf8')
    .replaceAll(/piko-\d:\d+/g, `127.0.0.1:${node.proxy}`)
    .replace('listen 8000', `listen 127.0.0.1:${port}`)
    .replaceAll(/listen (800[12])/g, `listen unix:${directory}/$1`)
    .replace('/dev/stderr', 'stderr')
    .replace('/tmp/nginx.pid', 'nginx.pid')
    .replace('http {', `http { ${temporaryPaths.join(' ')}`)
  const path = join(directory, 'nginx.conf')
  writeFileSync(path, config)
  return ['nginx', '-c', path, '-p', directory, '-e', 'stderr', '-g', 'daemon off;']
}

test.each([
  ['manual', prepareBalancer],
  ['demo', prepareDemo],
])(
  "the %s's NGINX configuration passes 12 KB of cookies in both directions",
  async (_, prepare) => {
    const { addresses } = await startServer()
    const service = await HttpService.start(({ headers }, response) => {
      response.setHeader('set-cookie', headers.cookie.split('; ')).end()
    })
    onTestFinished(async () => service.close())
    await startAgent(addresses.upstream, service)
    const nodes = [{ proxy: addresses.proxy.port, admin: addresses.admin.port }]
    const front = await startListening(
      'nginx',
      (port, directory) => prepare({ balancer: 'nginx', directory, port, nodes }).slice(1),
      'SIGTERM',
    )

    const cookies = ['a', 'b', 'c'].map((name) => `${name}=${'x'.repeat(4_000)}`)
    const { status, headers } = await send(front, { headers: { cookie: cookies.join('; ') } })
    expect([status, headers['set-cookie']]).toEqual([200, cookies])
  },
)

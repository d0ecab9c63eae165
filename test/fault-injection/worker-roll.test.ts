import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { startMember, startNodeProcess, workersOf } from '../support/piko/cluster.ts'
import { startHeldService } from '../support/http/held-service.ts'
import { openRequest, responseTo, send } from '../support/http/http-client.ts'
import { ENDPOINT, startAgent } from '../support/piko/piko.ts'
import { isAlive } from '../support/piko/running-program.ts'
import { startLoad } from '../support/load/steady-load.ts'
import { formatHostPort } from '#std/host-port.ts'
import { eventually } from '../support/runner/eventually.ts'

/** Settings that act at the start of a worker: new workers replace the old ones, under load. */

const BEFORE = `
workers: 2
proxy: { timeout: 1m, http: { max_header_bytes: 64KiB } }
`
const AFTER = `
workers: 2
proxy: { timeout: 30s, http: { max_header_bytes: 2KiB } }
cluster: { gossip: { interval: 200ms } }
`

/** A node whose configuration file the test changes. */
async function startNode(yaml: string, flags: readonly string[] = []) {
  const folder = mkdtempSync(join(tmpdir(), 'piko-roll-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'server.yaml')
  writeFileSync(file, yaml)
  const node = await startNodeProcess('n1', [`--config.path=${file}`, ...flags])
  const metrics = async () => {
    const response = await fetch(`http://127.0.0.1:${node.admin.port}/metrics`)
    return response.text()
  }
  return { ...node, metrics, write: (changed: string) => writeFileSync(file, changed) }
}

test('workers: a rolling replacement after a config reload fails no request under load', async () => {
  const { service, release } = await startHeldService()
  const node = await startNode(BEFORE)
  const { program, proxy } = node
  const old = await workersOf(node)
  await startAgent(node.upstream, service)
  await program.line(/"upstream connected"/)
  const stop = startLoad(proxy.port, ENDPOINT)
  const slow = openRequest(proxy, { path: '/slow' })
  slow.end()
  await eventually(() => expect(service.requests.some(({ url }) => url === '/slow')).toBe(true))

  node.write(AFTER)
  program.child.kill('SIGHUP')
  const { input: reloaded } = await program.line(/"msg":"configuration reloaded"/)
  expect(JSON.parse(reloaded)).toMatchObject({
    settings: ['proxy.timeout'],
    'by-new-workers': ['proxy.http.max_header_bytes'],
  })
  const { input: left } = await program.line(/these settings need a restart/)
  expect(JSON.parse(left)).toMatchObject({ settings: ['cluster.gossip.interval'] })
  release()
  expect((await responseTo(slow)).statusCode).toBe(200)
  await program.line(/"msg":"workers replaced"/)
  const answers = await stop()
  expect([...answers.keys()]).toEqual(['200 served'])

  expect(old.filter(isAlive)).toEqual([])
  const long = { 'x-long': 'x'.repeat(3_000) }
  expect(await send(proxy, { headers: long })).toMatchObject({ status: 431 })
  const [, counted] = /piko_proxy_requests_total\{status="200"[^}]*\} (\d+)/.exec(
    await node.metrics(),
  ) as RegExpExecArray
  expect(Number(counted)).toBe((answers.get('200 served') ?? 0) + 1)
})

test('workers: relayed requests move to the new workers while a stream keeps an old one alive', async () => {
  // Each POST is answered only when another arrives, so that most are in flight at any time.
  const held = []
  let isReplaced = false
  const service = createServer((request, response) => {
    if (request.method === 'GET') response.write('event')
    else if (held.push(response) > 3 || isReplaced) held.shift().end()
  })
  await once(service.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => service.close().closeAllConnections())
  const node = await startNode(BEFORE, ['--grace-period=4s'])
  await startAgent(node.upstream, service.address())
  // Two nodes relay, and two streams are open, so that each worker has one of each.
  const joinFlags = ['--cluster.join', formatHostPort(node.gossip)]
  const entries = [await startMember('n2', joinFlags), await startMember('n3', joinFlags)]
  for (const { log } of entries) {
    await log.logged('endpoint changed')
    const stream = await responseTo(openRequest(node.proxy).end())
    stream.on('error', () => {}).resume()
  }
  const statuses = new Set()
  const post = async (entry) => {
    statuses.add((await send(entry.addresses.proxy, { method: 'POST' }, 'body')).status)
    if (!isReplaced) await post(entry)
  }
  const posting = Promise.all([...entries, ...entries].map(post))
  await eventually(() => expect(statuses.size).toBe(1))

  node.write(AFTER)
  node.program.child.kill('SIGHUP')
  await node.program.line(/"msg":"workers replaced"/)
  isReplaced = true
  for (const response of held.splice(0)) response.end()
  await posting
  expect([...statuses]).toEqual([200])
})

import { expect, onTestFinished, test } from 'vitest'
import type { Host } from '../support/network/network-namespaces.ts'
import { TwoSwitchNetwork, whyNoSlowConnections } from '../support/network/network-namespaces.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Names with a dead address, over a link on which a connection takes a second to open. */

skipTestsIf(whyNoSlowConnections())

/** Resolves to a host that is slow, and to one that cannot be reached. */
const NAME = 'piko-nodes'

const SERVICE = `require('http').createServer((q, r) => r.end('hello')).listen(3000, '0.0.0.0')`

function asking(url: string): string {
  const headers = { 'x-piko-endpoint': 'my-endpoint' }
  return `fetch('${url}', { headers: ${JSON.stringify(headers)} }).then(async (r) => {
    process.stdout.write(r.status + ' ' + (await r.text()) + '\\n')
  })`
}

test('nodes and services are reachable when their hostname has one dead and one slow address', async () => {
  const network = new TwoSwitchNetwork(1, 1, NAME)
  onTestFinished(() => network.remove())
  const [host] = network.hosts as [Host]
  const run = (...args: readonly string[]): RunningProgram =>
    new RunningProgram(args, {}, network.runOn(host))
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip'].map(
    (port, index) => `--${port}.bind-addr=${host.address}:${8_000 + index}`,
  )
  const node = run(BUNDLE, 'server', ...ports)
  await node.line(/"msg":"node started"/)
  run('-e', SERVICE)
  network.slowDown(host)
  network.pullCable()

  const upstream = `--connect.url=http://${NAME}:8001`
  run(BUNDLE, 'agent', 'http', 'my-endpoint', `http://${NAME}:3000`, upstream)
  run(BUNDLE, 'agent', 'tcp', 'my-tcp', `${NAME}:3000`, upstream)
  await node.line(/"msg":"upstream connected","endpoint-id":"my-endpoint"/)
  await node.line(/"msg":"upstream connected","endpoint-id":"my-tcp"/)
  const viaProxy = run('-e', asking(`http://${host.address}:8000/`))
  expect((await viaProxy.ended).stdout).toBe('200 hello\n')

  const proxy = `--connect.url=http://${NAME}:8000`
  const forward = run(BUNDLE, 'forward', 'tcp', '7000', 'my-tcp', proxy)
  await forward.line(/"msg":"forwarding"/)
  const viaForward = run('-e', asking('http://127.0.0.1:7000/'))
  expect((await viaForward.ended).stdout).toBe('200 hello\n')

  const status = run(BUNDLE, 'status', 'cluster', 'nodes', `--server.url=http://${NAME}:8002`)
  expect(await status.ended).toMatchObject({ code: 0 })
})

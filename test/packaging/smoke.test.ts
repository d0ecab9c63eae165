import { expect, onTestFinished, test } from 'vitest'
import { HttpService } from '../support/http/http-service.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

// This file also runs on macOS and Windows, so it uses no shell, signal handlers or /proc.

const PORTS = ['proxy', 'upstream', 'admin', 'cluster.gossip']

const piko = (...args) => new RunningProgram([BUNDLE, ...args])

async function startNode(stateDir) {
  const flags = PORTS.map((port) => `--${port}.bind-addr=127.0.0.1:0`)
  const program = piko('server', '--dev', '--log.level=info', '--state-dir', stateDir, ...flags)
  const [, ...ports] = await program.line(
    /"proxy-port":(\d+),"upstream-port":(\d+),"admin-port":(\d+)/,
  )
  const [proxy, upstream, admin] = ports.map((port) => `http://127.0.0.1:${port}`)
  return { program, proxy, upstream, admin }
}

test('the built program carries HTTP and TCP, serves the dashboard and keeps its state', async () => {
  const service = await HttpService.start((_request, response) => void response.end('hello'))
  onTestFinished(async () => service.close())
  const stateDir = makeStateDir()
  const node = await startNode(stateDir)
  for (const protocol of ['http', 'tcp']) {
    const listener = [protocol, `my-${protocol}`, String(service.port)]
    await piko('agent', ...listener, '--connect.url', node.upstream).line(/"msg":"connected"/)
  }
  const headers = { 'x-piko-endpoint': 'my-http' }
  expect(await (await fetch(node.proxy, { headers })).text()).toBe('hello')
  expect((await fetch(`${node.admin}/ui/`)).status).toBe(200)

  const forward = piko('forward', 'tcp', '127.0.0.1:0', 'my-tcp', '--connect.url', node.proxy)
  const [, address] = await forward.line(/"addr":"(127\.0\.0\.1:\d+)"/)
  expect(await (await fetch(`http://${address}`)).text()).toBe('hello')

  const rule = ['my-rule', '--endpoint', 'my-http', '--allow', 'public']
  const setRule = piko('rule', 'set', ...rule, '--server.url', node.admin)
  expect(await setRule.ended).toMatchObject({ code: 0 })
  await node.program.stop('SIGKILL')
  const { admin } = await startNode(stateDir)
  expect((await piko('rule', 'list', '--server.url', admin).ended).stdout).toContain('my-rule')
})

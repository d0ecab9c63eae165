import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { all, get, pidOf, pidsOf, startDemo } from '../support/piko/demo.ts'
import { BUNDLE, isAlive, RunningProgram } from '../support/piko/running-program.ts'

test('the demo serves requests routed by header and by host, and leaves no process running on exit', async () => {
  const demo = startDemo()
  await demo.line(/Ctrl-C ends the demo/)
  const field = await demo.line(/^ {2}curl http:\/\/localhost:(\d+) -H '(x-piko-endpoint): (.*)'/)
  const host = await demo.line(/^ {2}curl --connect-to \S+:localhost:(\d+) http:\/\/(\S+)$/)

  await demo.line(/^Hello from the service behind my-demo/)
  const [, fieldPort, name = '', endpointId = ''] = field
  expect(await get(Number(fieldPort), { [name]: endpointId })).toContain('Hello')
  const [, hostPort, authority = ''] = host
  expect(authority).toBe(`my-demo.example.com:${hostPort}`)
  expect(await get(Number(hostPort), { host: authority })).toContain(`host: ${authority}`)

  const pids = await pidsOf(demo)
  expect(pids.map(isAlive)).toEqual(all(true))
  expect(await demo.stop('SIGINT')).toMatchObject({ code: 0, stderr: '' })
  expect(pids.map(isAlive)).toEqual(all(false))
})

test('the demo lists its nodes, and the endpoint command that it prints works', async () => {
  const demo = startDemo()
  for (const id of ['n1', 'n2', 'n3'])
    await demo.line(new RegExp(`^${id} +active .* 127\\.0\\.0\\.1:`))
  const [, line = ''] = await demo.line(/^ {2}bin\/piko (endpoint list.*)$/)
  const { code, stdout } = await new RunningProgram([BUNDLE, ...line.split(' ')]).ended
  expect([code, stdout]).toEqual([0, expect.stringMatching(/^my-demo .* online /m)])
})

test('the demo reports a port that is already in use once, and leaves no process running', async () => {
  const taken = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void taken.close())
  await once(taken, 'listening')
  const { port } = taken.address() as AddressInfo

  const demo = startDemo({ proxy: port })
  const { code, stdout, stderr } = await demo.ended
  expect(code).toBe(1)
  expect(stderr).toMatch(new RegExp(`^\\ndemo: proxy port: .*port ${port} is already in use`))
  expect(`${stdout}${stderr}`.match(/is already in use/g)).toHaveLength(1)
  expect(isAlive(await pidOf(demo, 'cluster'))).toBe(false)
})

test.each([
  [['--proxy-port', 'http'], '--proxy-port must be an integer from 0 to 65535, but got "http"'],
  [['--prox-port', '1'], "Unknown option '--prox-port'"],
])('the demo rejects the arguments %s and prints its usage', async (args, message) => {
  const demo = new RunningProgram(['--import', 'tsx', 'examples/demo/main.ts', ...args])
  const { code, stderr } = await demo.ended
  expect(code).toBe(2)
  expect(stderr).toContain(message)
  expect(stderr).toContain('Usage: npm run demo')
})

import { expect, test } from 'vitest'
import { all, get, pidOf, pidsOf, startDemo } from '../support/piko/demo.ts'
import { dialPort } from '../support/piko/piko.ts'
import { isAlive } from '../support/piko/running-program.ts'

/** The processes of the demo are stopped and killed, and none stays behind. */

test('the demo keeps serving when a node is killed, and exits cleanly on SIGTERM', async () => {
  const demo = startDemo()
  const [, port] = await demo.line(/^ {2}curl http:\/\/localhost:(\d+) /)
  await demo.line(/Ctrl-C ends the demo/)
  process.kill(await pidOf(demo, 'n2'), 'SIGKILL')
  await demo.line(/^n2 exited unexpectedly \(SIGKILL\); 2 of 3 nodes remain$/)
  for (let i = 0; i < 6; i++) {
    expect(await get(Number(port), { 'x-piko-endpoint': 'my-demo' })).toContain('Hello')
  }
  const pids = await pidsOf(demo)
  expect(await demo.stop('SIGTERM')).toMatchObject({ code: 0 })
  expect(pids.map(isAlive)).toEqual(all(false))
})

test('SIGHUP stops the demo cleanly, like Ctrl-C', async () => {
  const demo = startDemo()
  await demo.line(/Ctrl-C ends the demo/)
  const pids = await pidsOf(demo)
  expect(await demo.stop('SIGHUP')).toMatchObject({ code: 0 })
  expect(pids.map(isAlive)).toEqual(all(false))
})

test('stopping the demo during startup leaves no process running', async () => {
  const demo = startDemo()
  const pid = await pidOf(demo, 'n1')
  expect(await demo.stop('SIGINT')).toMatchObject({ code: 0 })
  expect(isAlive(pid)).toBe(false)
})

test('the demo exits with an error when an agent dies', async () => {
  const demo = startDemo()
  await demo.line(/Ctrl-C ends the demo/)
  const pids = await pidsOf(demo)
  process.kill(await pidOf(demo, 'agent-1'), 'SIGKILL')
  const { code, stderr } = await demo.ended
  expect(code).toBe(1)
  expect(stderr).toContain('agent-1 exited unexpectedly (SIGKILL)')
  expect(pids.map(isAlive)).toEqual(all(false))
})

test('when the cluster process is killed, the demo exits with an error and the nodes shut down', async () => {
  const demo = startDemo()
  const admins = await Promise.all(
    ['n1', 'n2', 'n3'].map(async (id) => {
      const [, port] = await demo.line(new RegExp(`^${id} .*, admin :(\\d+)$`))
      return dialPort({ host: '127.0.0.1', port: Number(port) })
    }),
  )
  await demo.line(/Ctrl-C ends the demo/)
  process.kill(await pidOf(demo, 'cluster'), 'SIGKILL')
  const { code, stderr } = await demo.ended
  expect(code).toBe(1)
  expect(stderr).toContain('cluster exited unexpectedly (SIGKILL)')
  // The admin port is the last that a node closes.
  await Promise.all(admins.map(async (admin) => admin.ending()))
})

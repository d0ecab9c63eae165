import { once } from 'node:events'
import { createServer } from 'node:http'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'

/**
 * SIGUSR1 opens Node's debugger at 127.0.0.1:9229 to every user of the machine, and SIGUSR2 ends a
 * process, unless a program listens to them.
 */

const LOOPBACK = ['proxy', 'upstream', 'admin'].map((port) => `--${port}.bind-addr=127.0.0.1:0`)

interface Started {
  readonly program: RunningProgram
  /** Resolves when it runs. */
  readonly running: Promise<unknown>
}

/** A server that answers nothing: what connects to it waits. */
async function silentServer(): Promise<{ server: Server; url: string }> {
  const server = createServer(() => {})
  server.on('upgrade', () => {})
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

function untilLine(pattern: RegExp, ...args: readonly string[]): Started {
  const program = new RunningProgram([BUNDLE, ...args])
  return { program, running: program.line(pattern) }
}

/** Runs when it has connected to a server that answers nothing. */
async function untilConnected(
  event: 'upgrade' | 'request',
  args: (url: string) => readonly string[],
): Promise<Started> {
  const { server, url } = await silentServer()
  const running = once(server, event)
  return { program: new RunningProgram([BUNDLE, ...args(url)]), running }
}

const PROGRAMS: Readonly<Record<string, () => Started | Promise<Started>>> = {
  server: () =>
    untilLine(/node started/, 'server', ...LOOPBACK, '--cluster.gossip.bind-addr=127.0.0.1:0'),
  agent: async () =>
    untilConnected('upgrade', (url) => ['agent', 'http', 'e', '1', '--connect.url', url]),
  forward: () => untilLine(/"msg":/, 'forward', 'tcp', '127.0.0.1:0', 'e'),
  bench: async () =>
    untilConnected('upgrade', (url) => [
      'bench',
      'http',
      '--connect.upstream-url',
      url,
      '--connect.timeout=1s',
    ]),
  'test cluster': () =>
    untilLine(/Ctrl-C stops the cluster/, 'test', 'cluster', '--nodes=2', ...LOOPBACK),
  status: async () =>
    untilConnected('request', (url) => ['status', 'cluster', 'nodes', '--server.url', url]),
}

test.each(Object.keys(PROGRAMS))('piko %s ignores SIGUSR1 and SIGUSR2', async (name) => {
  const started = PROGRAMS[name] as (typeof PROGRAMS)[string]
  const { program, running } = await started()
  await running
  for (const signal of ['SIGUSR1', 'SIGUSR2', 'SIGUSR1', 'SIGUSR2'] as const) {
    program.child.kill(signal)
  }
  const { signal, stderr } = await program.stop('SIGTERM')
  expect([null, 'SIGTERM']).toContain(signal)
  expect(stderr).not.toContain('Debugger')
})

/** The program signals itself as soon as it has its first handlers, before it loads a command. */
function signalledEarly(signal: string, args: readonly string[], env = {}): RunningProgram {
  const send = `queueMicrotask(() => process.kill(process.pid, '${signal}'))`
  const hook = `process.on('newListener', (name) => name === 'SIGUSR2' && ${send})`
  return new RunningProgram(['--import', `data:text/javascript,${hook}`, BUNDLE, ...args], env)
}

const SERVER = ['server', ...LOOPBACK, '--cluster.gossip.bind-addr=127.0.0.1:0']

test('a SIGTERM during startup stops the node before it serves', async () => {
  const { code, stderr } = await signalledEarly('SIGTERM', SERVER).ended
  expect(code).toBe(0)
  expect(stderr).not.toContain('node started')
})

test('a SIGHUP during startup triggers a reload once the node has started', async () => {
  const program = signalledEarly('SIGHUP', SERVER)
  await program.line(/configuration reloaded/)
  expect(await program.stop('SIGTERM')).toMatchObject({ code: 0 })
})

test('a short-lived command is terminated by a SIGHUP that arrives during startup', async () => {
  const { url } = await silentServer()
  const program = signalledEarly('SIGHUP', ['server', 'doctor', '--server.url', url])
  expect(await program.ended).toMatchObject({ signal: 'SIGHUP' })
})

test.each(['SIGHUP', 'SIGTERM'])('a worker ignores %s during startup', async (signal) => {
  // Without the process that started it, a worker ends by itself.
  const worker = signalledEarly(signal, ['agent'], { PIKO_WORKER: 'agent' })
  expect(await worker.ended).toMatchObject({ code: 0 })
})

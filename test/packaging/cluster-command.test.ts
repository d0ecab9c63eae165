import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { BUNDLE, isAlive, RunningProgram } from '../support/piko/running-program.ts'
import { runPiko } from '../support/piko/run-piko.ts'

/** `piko test cluster` and `piko status`, as a user runs them. */

function startTestCluster(...flags: readonly string[]): RunningProgram {
  const cluster = new RunningProgram([
    BUNDLE,
    'test',
    'cluster',
    ...['proxy', 'upstream', 'admin'].map((port) => `--${port}.bind-addr=127.0.0.1:0`),
    ...flags,
  ])
  // Killed on the spot it could not end its nodes in order.
  onTestFinished(async () => void (await cluster.stop('SIGTERM')))
  return cluster
}

async function piko(...args: readonly string[]): Promise<string> {
  const { stdout } = await runPiko(args)
  return stdout
}

test('status commands show the whole test cluster from any node', async () => {
  const cluster = startTestCluster('--nodes', '2')
  const [, url = ''] = await cluster.line(/^ {2}admin +(http:.*)$/)
  const answers = await Promise.all(
    ['n1', 'n2'].map(async (id) =>
      piko('status', 'cluster', 'nodes', '--server.url', url, '--forward', id, '--output', 'json'),
    ),
  )
  for (const answer of answers) {
    expect(JSON.parse(answer)).toMatchObject({
      nodes: [
        { id: 'n1', status: 'active', endpoints: 0 },
        { id: 'n2', status: 'active', endpoints: 0 },
      ],
    })
  }
  const local = await piko('server', 'status', 'cluster', 'node', 'local', '--server.url', url)
  expect(local).toMatch(/^id: n[12]\nstatus: active\nproxy_addr: 127\.0\.0\.1:\d+\n/)
})

test('the test cluster keeps running when a node is killed, and exits when no node is left', async () => {
  const cluster = startTestCluster('--nodes', '2')
  await cluster.line(/Ctrl-C stops the cluster/)
  const pids: number[] = []
  for (const id of ['n1', 'n2']) {
    pids.push(Number((await cluster.line(new RegExp(`^${id} \\| pid (\\d+)`)))[1]))
  }
  process.kill(pids[0] as number, 'SIGKILL')
  await cluster.line(/^n1 exited unexpectedly \(SIGKILL\); 1 of 2 nodes remain$/)
  process.kill(pids[1] as number, 'SIGKILL')
  const { code, stderr } = await cluster.ended
  expect([code, stderr]).toEqual([1, 'piko: all nodes have exited\n'])
})

test.each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)(
  '%s stops all nodes of the test cluster',
  async (signal) => {
    const cluster = startTestCluster('--nodes', '2')
    const [, pid] = await cluster.line(/^n2 \| pid (\d+)/)
    const { code, stderr } = await cluster.stop(signal)
    expect([code, stderr]).toEqual([0, ''])
    expect(isAlive(Number(pid))).toBe(false)
  },
)

test('a port that is already in use is reported before any node starts', async () => {
  const taken = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void taken.close())
  await once(taken, 'listening')
  const { port } = taken.address() as AddressInfo
  const flag = `--upstream.bind-addr=127.0.0.1:${port}`
  const cluster = new RunningProgram([BUNDLE, 'test', 'cluster', '--proxy.bind-addr=:0', flag])
  const { code, stdout, stderr } = await cluster.ended
  expect([code, stdout]).toEqual([1, ''])
  expect(stderr).toContain(
    `piko: upstream port: listen on 127.0.0.1:${port}: port ${port} is already in use; ` +
      'stop the process that is using it, or choose another port',
  )
})

test('SIGHUP reloads the config file, and adds nodes or stops the oldest to match the node count', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'piko-test-cluster-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'cluster.yaml')
  writeFileSync(file, 'nodes: 1\nlog:\n  level: debug\n  subsystems: [gossip]\n')
  const cluster = startTestCluster('--config.path', file)
  const [, url = ''] = await cluster.line(/^ {2}admin +(http:.*)$/)
  const [, firstPid] = await cluster.line(/^n1 \| pid (\d+)/)
  writeFileSync(file, 'nodes: 2\n')
  cluster.child.kill('SIGHUP')
  await cluster.line(/^the cluster now has 2 nodes$/)
  const nodes = await piko('status', 'cluster', 'nodes', '--server.url', url)
  expect(nodes).toContain('- id: n2\n  status: active\n')
  // A file with a mistake changes nothing.
  writeFileSync(file, 'nodes: none\n')
  cluster.child.kill('SIGHUP')
  await cluster.line(/^reload failed: /)
  writeFileSync(file, 'nodes: 1\n')
  cluster.child.kill('SIGHUP')
  await cluster.line(/^the cluster now has 1 node$/)
  expect(isAlive(Number(firstPid))).toBe(false)
  const left = await piko('status', 'cluster', 'node', 'local', '--server.url', url)
  expect(left).toContain('id: n2\n')
  const { code } = await cluster.stop('SIGTERM')
  expect(code).toBe(0)
})

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test } from 'vitest'
import { makeJoinKey, startEnrollingNode } from '../support/piko/enrollment.ts'
import { eventually } from '../support/runner/eventually.ts'
import { startTcpAgent } from '../support/piko/piko.ts'
import { getSshFlags, startSshd, whyNoSshd } from '../support/servers/sshd.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** OpenSSH through `piko forward stdio` to an enrolled agent with short tokens. */

skipTestsIf(whyNoSshd())

test('an SSH session survives three token renewals, and its agent can reconnect until it is removed', async () => {
  // On a machine that misses a renewal, ssh waits for the next tunnel, or stays on the old one.
  const patient = ['--proxy.hold=30s', '--grace-period=1m']
  const short = ['--upstream.enrollment.token-lifetime=3s', ...patient]
  const [node, sshd] = await Promise.all([startEnrollingNode('n1', short), startSshd()])
  const identity = [`--state-dir=${makeStateDir()}`, '--connect.name=pump-17']
  const start = async (...flags) =>
    startTcpAgent(node.addresses.upstream, sshd, {
      endpointId: 'pump-17--ssh',
      flags: [...identity, ...flags],
    })
  const agent = await start(`--connect.join-key=${await makeJoinKey(node)}`)
  await node.log.logged('upstream connected')

  const url = `http://127.0.0.1:${node.addresses.proxy.port}`
  const flags = getSshFlags(sshd, `forward stdio %h --connect.url ${url}`)
  const ssh = spawn('ssh', [...flags, 'pump-17--ssh', 'cat'], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  onTestFinished(() => void ssh.kill())
  const lines = createInterface({ input: ssh.stdout })[Symbol.asyncIterator]()
  for (let renewals = 0; ; renewals++) {
    ssh.stdin.write(`after ${renewals}\n`)
    expect((await lines.next()).value).toBe(`after ${renewals}`)
    if (renewals === 3) break
    await node.log.logged('upstream token renewed', node.log.count('upstream token renewed') + 1)
  }
  ssh.stdin.end()
  expect(await once(ssh, 'exit')).toEqual([0, null])

  await agent.stop()
  const expiredMs = Date.now() + 4_000
  await eventually(() => expect(Date.now()).toBeGreaterThan(expiredMs))
  const returned = await start()
  await returned.log.logged('connected')
  await returned.stop()
  await node.api.get('removeAgent', { params: { name: 'pump-17' } })
  const removed = await start()
  const { reason } = await removed.log.entry('refused by the server; giving up', () => true)
  expect(reason).toBe('403: an operator has removed the agent')
})

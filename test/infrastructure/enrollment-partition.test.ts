import { expect, onTestFinished, test } from 'vitest'
import { ENROLLING } from '../support/piko/enrollment.ts'
import { eventually } from '../support/runner/eventually.ts'
import { curlOn, TwoSwitchNetwork, whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

skipTestsIf(whyNoNamespaces())

/** A node on a host, with a random id. Its API and its agents are on that host's loopback. */
async function startOn(network, host) {
  const run = (...args) => new RunningProgram([BUNDLE, ...args], {}, network.runOn(host))
  const gossip = [`--cluster.gossip.bind-addr=${host.address}:8003`, '--cluster.join=piko-nodes']
  const ports = ['proxy', 'upstream', 'admin'].map(
    (port, i) => `--${port}.bind-addr=127.0.0.1:${8000 + i}`,
  )
  const flags = [...ENROLLING, ...gossip, ...ports, `--state-dir=${makeStateDir()}`]
  await run('server', ...flags, '--grace-period=1s').line(/"msg":"node started"/)
  const api = async (method, path, body = '{}') => {
    const sent = method === 'GET' ? [] : ['-H', 'content-type: application/json', '-d', body]
    const response = await curlOn(host, '-X', method, ...sent, `127.0.0.1:8002/api/v1/${path}`)
    return { status: response.status, ...JSON.parse(response.body) }
  }
  const agent = (name, joinKey) => {
    const identity = [`--connect.name=${name}`, `--connect.join-key=${joinKey}`]
    return run(
      'agent',
      'http',
      name,
      '127.0.0.1:8002',
      ...identity,
      `--state-dir=${makeStateDir()}`,
    )
  }
  return { api, agent }
}

test('a coordinator without quorum enrolls no agent, and an agent removal that it accepts survives the partition', async () => {
  const network = new TwoSwitchNetwork(1, 2, 'piko-nodes')
  onTestFinished(() => network.remove())
  const alone = await startOn(network, network.hosts[0])
  const [other] = await Promise.all(network.hosts.slice(1).map(async (on) => startOn(network, on)))
  const terms = JSON.stringify({ names: 'pump-*', uses: 2 })
  const { key } = await alone.api('POST', 'join-keys', terms)
  const usesAt = async ({ api }) => (await api('GET', 'join-keys')).join_keys[0].used
  alone.agent('pump-1', key)
  await eventually(async () => expect(await usesAt(other)).toBe(1))

  network.pullCable()
  const late = alone.agent('pump-2', key)
  other.agent('pump-2', key)
  await late.line(/reaches no majority/)
  await eventually(async () => expect(await usesAt(other)).toBe(2))
  const removal = await alone.api('POST', 'agents/pump-1/remove')
  expect(removal).toMatchObject({ status: 200, missing_nodes: [{}, {}] })
  expect(await alone.api('DELETE', 'agents/pump-1')).toMatchObject({ status: 503 })

  network.plugCable()
  await late.line(/pump-2 is enrolled with another key pair/)
  await eventually(async () => {
    expect(await other.api('POST', 'agents/pump-1/approve')).toMatchObject({ status: 409 })
  })
})

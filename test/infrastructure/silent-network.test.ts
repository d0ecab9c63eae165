import { expect, onTestFinished, test } from 'vitest'
import type { Host } from '../support/network/network-namespaces.ts'
import { TwoSwitchNetwork, whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** A link that goes down without a word: no FIN, no RST, only silence. */

skipTestsIf(whyNoNamespaces())

function startNode(network: TwoSwitchNetwork, host: Host): RunningProgram {
  const { address } = host
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip'].map(
    (port, index) => `--${port}.bind-addr=${address}:${8_000 + index}`,
  )
  return new RunningProgram([BUNDLE, 'server', ...ports], {}, network.runOn(host))
}

function startAgent(network: TwoSwitchNetwork, host: Host, node: Host): RunningProgram {
  const url = `http://${node.address}:8001`
  const args = [BUNDLE, 'agent', 'http', 'my-endpoint', '3000', `--connect.url=${url}`]
  return new RunningProgram(args, {}, network.runOn(host))
}

test('both ends detect a silently dropped network link, and the agent reconnects when the link returns', async () => {
  const network = new TwoSwitchNetwork(1, 1, 'piko-nodes')
  onTestFinished(() => network.remove())
  const [nodeHost, agentHost] = network.hosts as [Host, Host]
  const node = startNode(network, nodeHost)
  await node.line(/"msg":"node started"/)
  const agent = startAgent(network, agentHost, nodeHost)
  await node.line(/"msg":"upstream connected"/)

  network.pullCable()
  const gone = node.line(/"msg":"upstream disconnected".*"reason":"keep-alive-timeout"/)
  const noticed = agent.line(/"msg":"disconnected".*the peer does not respond/)
  expect((await gone).input).toContain('my-endpoint')
  await noticed

  const back = node.nextLine(/"msg":"upstream connected"/)
  network.plugCable()
  await back
})

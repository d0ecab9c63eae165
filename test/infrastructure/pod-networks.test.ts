import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { eventually } from '../support/runner/eventually.ts'
import { curlOn, HostPair, whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Two nodes with the settings of the chart, on the networks that pods get. */

skipTestsIf(whyNoNamespaces())

const CHART = parseAllDocuments(readFileSync('deploy/kubernetes/piko.yaml', 'utf8')).map((one) =>
  one.toJS(),
)

/** The file of the chart's ConfigMap, with a secret beside it. */
function chartConfig(): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-pod-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'cluster-secret'), 's'.repeat(48))
  const text = CHART.find((object) => object?.kind === 'ConfigMap').data['server.yaml']
  writeFileSync(join(folder, 'server.yaml'), text.replace('/etc/piko/cluster', folder))
  return join(folder, 'server.yaml')
}

/** The flags with which the chart advertises the pod's address. */
function podFlags(address: string): string[] {
  const [{ args }] = CHART.find((one) => one?.kind === 'StatefulSet').spec.template.spec.containers
  const flags = args.filter((flag) => flag.includes('$(POD_IP)'))
  expect(flags).toHaveLength(1)
  return flags.map((flag) => flag.replace('$(POD_IP)', address))
}

/** Mounts every folder for temporary files read-only, but /dev/shm, as in a pod. */
const READ_ONLY = [
  'sh',
  '-ec',
  'mount --bind /tmp /tmp; mount -o remount,bind,ro /tmp; unset TMPDIR; exec "$@"',
  'sh',
]

test.each([
  ['10/8', ['10.9.0.#/24'], '10.9.0.1', {}],
  ['100.64/10', ['100.64.0.#/24'], '100.64.0.1', {}],
  ['IPv6 only', ['fd00:9::#/64'], '[fd00:9::1]', {}],
  ['10/8, advertising POD_IP', ['10.9.0.#/24'], '10.9.0.1', { flags: podFlags }],
  ['100.64/10, advertising POD_IP', ['100.64.0.#/24'], '100.64.0.1', { flags: podFlags }],
  ['IPv6 only, advertising POD_IP', ['fd00:9::#/64'], '[fd00:9::1]', { flags: podFlags }],
  ['IPv6 beside link-local IPv4', ['169.254.172.9/32', 'fd00:9::#/64'], '[fd00:9::1]', {}],
  ['100.64/10 beside a bridge', ['172.17.0.1/16', '100.64.0.#/24'], '100.64.0.1', {}],
  [
    'dual-stack, advertising different families',
    ['10.9.0.#/24', 'fd00:9::#/64'],
    '[fd00:9::1]',
    { flags: (address) => podFlags(address.endsWith('1') ? address : '10.9.0.2') },
  ],
  [
    '100.64/10, advertised by name',
    ['100.64.0.#/24'],
    '100.64.0.1',
    { flags: () => ['--cluster.gossip.advertise-addr=this-host:8003'] },
  ],
  [
    '10/8, with workers on a read-only root',
    ['10.9.0.#/24'],
    '10.9.0.1',
    { flags: () => ['--workers=2'], under: READ_ONLY },
  ],
])(
  'nodes relay requests on this pod network: %s',
  { timeout: 120_000 },
  async (_name, addresses, advertised, how) => {
    const { flags = () => [], under = [] } = how
    const network = new HostPair(addresses, 'piko-nodes')
    onTestFinished(() => network.remove())
    const run = (host, args) => new RunningProgram(args, {}, [...network.runOn(host), ...under])
    const server = [BUNDLE, 'server', `--config.path=${chartConfig()}`]
    const nodes = network.hosts.map((host, index) =>
      run(host, [...server, `--cluster.node-id=n${index}`, ...flags(host.address)]),
    )
    await Promise.all(nodes.map(async (node) => node.line(/"msg":"node started"/)))
    const [owner, edge] = network.hosts
    // The service is the admin port of the owner.
    const agent = run(owner, [BUNDLE, 'agent', 'http', 'e', '127.0.0.1:8002'])
    await agent.line(/"msg":"connected"/)
    const get = async (target) => curlOn(edge, '-Hx-piko-endpoint: e', `http://127.0.0.1:${target}`)
    const relayed = await eventually(async () => {
      const response = await get('8000/health')
      expect(response.body).not.toContain('no available upstreams')
      return response
    })
    const forwarded = await get('8002/health?forward=n0')
    const { proxy_addr: address } = JSON.parse((await get('8002/status/cluster/nodes/n0')).body)
    expect([relayed.status, forwarded.status, address]).toEqual([200, 200, `${advertised}:8000`])
  },
)

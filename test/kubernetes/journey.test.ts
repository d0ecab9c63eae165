import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import * as http from 'node:http'
import * as https from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, onTestFailed, onTestFinished, test } from 'vitest'
import { parse } from 'yaml'
import { ALERT_FILES } from '../../scripts/docs/monitoring-files.ts'
import { readPackageVersion } from '../../scripts/release/tools.ts'
import { blocksOf } from '../guides/page-steps.ts'
import { Pebble } from '../support/tls/pebble.ts'
import { Prometheus } from '../support/monitoring/prometheus.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { OperatorShell, readSection } from './operator-shell.ts'
import { POD_MONITOR_KIND, scrapeConfigs } from './pod-monitors.ts'

/** Follows docs/deploy/kubernetes.md and docs/manage/kubernetes.md on the one-node.sh cluster. */

const CLUSTER = process.env['PIKO_CLUSTER_FOLDER']

skipTestsIf(CLUSTER === undefined ? 'there is no cluster (make test-kubernetes)' : undefined)

/** Addresses of one-node.sh. */
const [NODE, DNS, BALANCER] = ['198.18.0.1', '198.19.0.10', '198.19.1.1']
const JOURNEY = { timeout: 900_000 }
const SLOWLY = { timeout: 120_000, interval: 1_000 }
/** On a busy machine, agents with the chart's request would starve. */
const AGENT_CPU = { resources: { requests: { cpu: '150m' } } }

/** Each namespace admits only restricted pods that name their resources, and has two Services. */
async function newShell(): Promise<OperatorShell> {
  const service = http.createServer((request, response) => {
    request.resume().on('end', () => response.end(request.headers['x-forwarded-proto']))
  })
  await once(service.listen(0, NODE), 'listening')
  const { port } = service.address() as AddressInfo
  const namespaces: string[] = []
  const shell = new OperatorShell(async (namespace) => {
    namespaces.push(namespace)
    const kubectl = `kubectl --namespace ${namespace}`
    const restricted = 'pod-security.kubernetes.io/enforce=restricted'
    await shell.run(`kubectl label namespace ${namespace} ${restricted}`)
    await shell.run(`${kubectl} create quota all --hard=requests.cpu=2,limits.memory=4Gi`)
    await shell.apply(...['shop', 'orders'].flatMap((name) => serviceAt(port, { namespace, name })))
  })
  let pods = ''
  onTestFailed(() => void process.stderr.write(`${pods}\n`))
  onTestFinished(async () => {
    pods = await shell.run(`kubectl get pods --all-namespaces --output wide
      for namespace in ${namespaces.join(' ')}; do
        kubectl --namespace $namespace get events --field-selector type=Warning
        kubectl --namespace $namespace logs --selector helm.sh/chart --prefix --tail 15 || true
      done`)
    await shell.endJobs()
    await shell.run(`kubectl delete namespace ${namespaces.join(' ')}`)
    service.close().closeAllConnections()
  })
  return shell
}

/** A Service that leads to a port of this process. */
function serviceAt(port: number, metadata: { namespace: string; name: string }): object[] {
  const labels = { 'kubernetes.io/service-name': metadata.name }
  return [
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { ports: [{ name: 'http', port: 80 }] } },
    {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { ...metadata, labels },
      addressType: 'IPv4',
      endpoints: [{ addresses: [NODE] }],
      ports: [{ name: 'http', port }],
    },
  ]
}

/** Sends a POST, which Piko may not repeat. Resolves with status and body, or with the error. */
async function post(url: string, options: https.RequestOptions): Promise<string> {
  const { request } = url.startsWith('https') ? https : http
  const sent = request(url, { ...options, method: 'POST', signal: AbortSignal.timeout(20_000) })
  try {
    const [response] = await once(sent.end('an order'), 'response')
    return `${response.statusCode} ${await text(response)}`
  } catch (error) {
    return String(error)
  }
}

/** Runs the action while each client sends 10 requests a second, of which none may fail. */
async function underLoad(
  clients: readonly (() => Promise<string>)[],
  [what, action]: readonly [string, () => Promise<unknown>],
): Promise<void> {
  const failures: string[] = []
  const sent: Promise<void>[] = []
  const send = async (client: () => Promise<string>, index: number) => {
    const outcome = await client()
    if (!outcome.startsWith('200 ')) failures.push(`${new Date().toJSON()} ${index} ${outcome}`)
  }
  const sending = setInterval(() => sent.push(...clients.map(send)), 100)
  await action().finally(() => clearInterval(sending))
  await Promise.all(sent)
  process.stdout.write(`${what}: ${failures.length} of ${sent.length} requests failed\n`)
  expect(sent.length).toBeGreaterThan(clients.length)
  expect.soft(failures.slice(0, 10), what).toEqual([])
}

/** Waits until a workload has only new pods, and all of them are ready. */
async function settled(shell: OperatorShell, namespace: string): Promise<void> {
  const workload = 'statefulsets,deployments'
  await shell.run(`kubectl --namespace ${namespace} rollout status ${workload}`)
  const [{ spec }] = await shell.get(`${workload} --namespace ${namespace}`)
  const states = async () =>
    (await shell.get(`pods --namespace ${namespace}`)).map(
      ({ metadata, status }) =>
        !metadata.deletionTimestamp && status.containerStatuses?.[0].ready === true,
    )
  await expect.poll(states, SLOWLY).toEqual(Array.from({ length: spec.replicas }, () => true))
}

async function roll(shell: OperatorShell, namespaces: readonly string[]): Promise<void> {
  for (const namespace of namespaces) {
    await shell.run(`kubectl --namespace ${namespace} rollout restart statefulsets,deployments`)
    await settled(shell, namespace)
  }
}

async function deleteEachPod(shell: OperatorShell, namespaces: readonly string[]): Promise<void> {
  for (const namespace of namespaces) {
    for (const { metadata } of await shell.get(`pods --namespace ${namespace}`)) {
      await shell.run(`kubectl --namespace ${namespace} delete pod ${metadata.name}`)
      await settled(shell, namespace)
    }
  }
}

async function clientHeaders(shell: OperatorShell): Promise<Record<string, string>> {
  const flags = '--key-file signing.pem --sub client --connect shop --connect acme-orders'
  return { authorization: `Bearer ${await shell.run(`piko token create ${flags}`)}` }
}

/** The guide's Helm values for a public address, with Pebble as the CA. */
function internetValues(pebble: Pebble): Record<string, unknown>[] {
  const [{ text: values }] = blocksOf(readSection('Add a public address with HTTPS'))
  const acme = { directory: pebble.directory, root_cas: '/etc/pebble/ca.pem' }
  const proxy = { nodePort: 30_443 }
  return [parse(values), { config: { acme }, service: { proxy }, ...trusting(pebble.directoryCa) }]
}

/** Values that put an authority's certificate at /etc/pebble/ca.pem. */
function trusting(file: string): Record<string, unknown> {
  const data = { 'ca.pem': readFileSync(file, 'utf8') }
  return {
    extraObjects: [{ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'pebble' }, data }],
    extraVolumes: [{ name: 'pebble', configMap: { name: 'pebble' } }],
    extraVolumeMounts: [{ name: 'pebble', mountPath: '/etc/pebble' }],
  }
}

async function expectOwnLabels(shell: OperatorShell): Promise<void> {
  const options = { jobs: {}, scrapeConfigs: await scrapeConfigs(shell), ruleFiles: ALERT_FILES }
  const prometheus = await Prometheus.start(options)
  const endpoints = async (series: string) =>
    new Set((await prometheus.labels(series)).map((labels) => labels['endpoint']))
  await expect.poll(() => prometheus.count('up == 1'), SLOWLY).toBe(5)
  await expect
    .poll(() => endpoints('piko_endpoint_requests_total{endpoint!="other"}'), SLOWLY)
    .toEqual(new Set(['acme-orders', 'shop']))
  expect(await endpoints('piko_agent_connected_tunnels')).toEqual(new Set(['shop']))
  expect(await prometheus.count('{endpoint=~"admin|http"}')).toBe(0)
  const names = (await prometheus.labels('{job=~".+"}')).flatMap((labels) => Object.keys(labels))
  expect(names.filter((name) => name.startsWith('exported_'))).toEqual([])
}

test(
  'a cluster installed by following the guide keeps serving through rollouts and pod deletions',
  JOURNEY,
  async () => {
    const shell = await newShell()
    const ports = { httpPort: 80, tlsPort: 443 }
    const pebble = await Pebble.start({ address: NODE, dnsServer: `${DNS}:53`, ...ports })
    const connect = { tls: { root_cas: '/etc/pebble/ca.pem' } }
    shell.values['piko.yaml'] = internetValues(pebble)
    shell.values['shop.yaml'] = [AGENT_CPU]
    shell.values['acme.yaml'] = [AGENT_CPU, { config: { connect }, ...trusting(pebble.rootFile) }]
    await shell.apply(POD_MONITOR_KIND)

    await shell.follow('Create signing keys')
    await shell.follow('Install the server chart')
    // What the controller of a cloud does for a LoadBalancer.
    const balancer = JSON.stringify({ status: { loadBalancer: { ingress: [{ ip: BALANCER }] } } })
    await shell.run(
      'kubectl --namespace piko patch service piko-proxy ' +
        `--subresource status --patch '${balancer}'`,
    )
    await shell.follow('Log in as an admin')
    await shell.follow('Expose a Kubernetes Service')
    await shell.follow("Enroll agents in a customer's cluster")
    await shell.follow('Monitor with the Prometheus Operator')

    const options = { headers: await clientHeaders(shell), ca: pebble.rootPem }
    const clients = ['shop', 'acme-orders'].flatMap((endpoint) =>
      [true, false].map((keepAlive) => {
        const agent = new https.Agent({ keepAlive })
        return () => post(`https://${endpoint}.piko.example.com`, { ...options, agent })
      }),
    )
    for (const client of clients) await expect.poll(client, SLOWLY).toBe('200 https')
    expect(await post('https://shop.piko.example.com', { ca: pebble.rootPem })).toMatch(/^401 /)
    expect(pebble.orderCount('*.piko.example.com')).toBeGreaterThan(0)
    await expectOwnLabels(shell)

    // From here on, the agents have only the identities on their volumes.
    await shell.run('kubectl --namespace acme delete secret join-key')
    const all = ['piko', 'shop', 'acme']
    await underLoad(clients, ['a roll of nodes and agents', () => roll(shell, all)])
    await underLoad(clients, ['the deletion of each pod', () => deleteEachPod(shell, all)])

    await shell.endJobs()
    await shell.follow('Log in as an admin')
    const agents = await shell.run('piko status agents --output table')
    expect(agents.match(/^acme-\d .*\bonline\b/gm)).toHaveLength(2)
    expect(await shell.run('piko status agents --search duplicated')).not.toContain('acme')
  },
)

test(
  'releases of the previous charts upgrade in place, and can then scale down to a single node',
  JOURNEY,
  async () => {
    const shell = await newShell()
    shell.useCharts(join(CLUSTER, 'previous'))
    shell.values['shop.yaml'] = [AGENT_CPU]
    await shell.follow('Create signing keys')
    // The test pod of 0.3.0 names no resources, so the quota refuses it.
    await shell
      .follow('Install the server chart')
      .catch((error) => expect(error.message).toMatch(/quota/))
    await shell.follow('Log in as an admin')
    await shell.follow('Expose a Kubernetes Service')
    await shell.run('piko endpoint block blocked')
    const headers = { ...(await clientHeaders(shell)), 'x-piko-endpoint': 'shop' }
    const clients = [true, false].map((keepAlive) => {
      const agent = new http.Agent({ keepAlive })
      return () => post('http://piko-proxy.piko.svc.cluster.local:8000', { headers, agent })
    })
    for (const client of clients) await expect.poll(client, SLOWLY).toBe('200 http')

    shell.useCharts('.')
    const upgrade = async (release: string, chart: string, flags = '') => {
      const helm = `helm upgrade ${release} deploy/helm/${chart} --namespace ${release}`
      await shell.run(`${helm} --reuse-values ${flags}`)
      await settled(shell, release)
    }
    const upgradeBoth = async () => {
      await upgrade('shop', 'piko-agent')
      await upgrade('piko', 'piko')
    }
    await underLoad(clients, ['an upgrade of both charts', upgradeBoth])
    const pods = await shell.get('pods --all-namespaces')
    expect(pods.map(({ spec }) => spec.containers[0].image)).toEqual(
      pods.map(() => `registry.example.com/piko:${readPackageVersion()}`),
    )
    await shell.run('helm test piko --namespace piko')

    const first = 'kubectl --namespace piko get pod piko-0 --output jsonpath={.metadata.uid}'
    const kept = await shell.run(first)
    await upgrade('piko', 'piko', '--set replicaCount=1')
    expect(await shell.run(first)).toBe(kept)
    await deleteEachPod(shell, ['piko'])
    const log = await shell.run('kubectl --namespace piko logs piko-0')
    // A node says this after a second, and again every 10 s for as long as it waits.
    expect(log).not.toMatch(/(waiting for the nodes to join[^]*){2}/)
    for (const client of clients) await expect.poll(client, SLOWLY).toBe('200 http')
    await shell.endJobs()
    await shell.follow('Log in as an admin')
    expect(await shell.run('piko endpoint list --blocked')).toContain('blocked')
  },
)

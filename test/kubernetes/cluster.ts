import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import * as http from 'node:http'
import { join } from 'node:path'
import { expect, onTestFailed, onTestFinished } from 'vitest'
import { SLOWLY } from '../procedures/operator-shell.ts'
import { Pebble } from '../support/tls/pebble.ts'
import { KubernetesShell } from './kubernetes-shell.ts'

/** The cluster of one-node.sh, with the DNS zone, load balancer and CA around it. */

export const CLUSTER = process.env['PIKO_CLUSTER_FOLDER']
export const CLUSTER_SKIP_REASON =
  CLUSTER === undefined ? 'there is no cluster (make test-kubernetes)' : undefined

export const [NODE, DNS, BALANCER] = ['198.18.0.1', '198.19.0.10', '198.19.1.1']
export const JOURNEY = { timeout: 1_200_000 }
/** On a busy machine, agents with the chart's request would starve. */
const AGENT_CPU = { resources: { requests: { cpu: '150m' } } }
/** The port that the guide shares. The cluster has its own network namespace, so it is free. */
const SERVICE_PORT = 3_000

/** Each namespace admits only restricted pods that name their resources, and has two Services. */
export async function newShell(): Promise<KubernetesShell> {
  const service = http.createServer((request, response) => {
    request.resume().on('end', () => response.end(request.headers['x-forwarded-proto']))
  })
  await once(service.listen(SERVICE_PORT), 'listening')
  const namespaces: string[] = []
  const shell = new KubernetesShell(async (namespace) => {
    namespaces.push(namespace)
    const kubectl = `kubectl --namespace ${namespace}`
    const restricted = 'pod-security.kubernetes.io/enforce=restricted'
    await shell.run(`kubectl label namespace ${namespace} ${restricted}`)
    await shell.run(`${kubectl} create quota all --hard=requests.cpu=2,limits.memory=4Gi`)
    await shell.apply(...['shop', 'orders'].flatMap((name) => serviceAt({ namespace, name })))
  })
  shell.values['shop.yaml'] = [AGENT_CPU]
  shell.values['acme.yaml'] = [AGENT_CPU]
  publishDns()
  let pods = ''
  onTestFailed(() => void process.stderr.write(`${pods}\n`))
  onTestFinished(async () => {
    pods = await shell.run(`kubectl get pods --all-namespaces --output wide
      for namespace in ${namespaces.join(' ')}; do
        kubectl --namespace $namespace get events --field-selector type=Warning
        kubectl --namespace $namespace logs --selector helm.sh/chart --prefix --tail 15 || true
      done`)
    await shell.endJobs()
    service.close().closeAllConnections()
    await shell.run(
      `kubectl delete namespace --ignore-not-found ${[...new Set(namespaces)].join(' ')}`,
    )
  }, SLOWLY.timeout)
  return shell
}

/** A Service that leads to a port of this process. */
function serviceAt(metadata: { namespace: string; name: string }): object[] {
  const labels = { 'kubernetes.io/service-name': metadata.name }
  return [
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { ports: [{ name: 'http', port: 80 }] } },
    {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { ...metadata, labels },
      addressType: 'IPv4',
      endpoints: [{ addresses: [NODE] }],
      ports: [{ name: 'http', port: SERVICE_PORT }],
    },
  ]
}

/** Installs Piko with the previous release's guide, chart and `piko init`. */
export async function installPreviousRelease(shell: KubernetesShell): Promise<void> {
  shell.useClone(join(CLUSTER, 'previous'))
  await shell.run(`piko() { node ${join(CLUSTER, 'previous/build/piko.cjs')} "$@"; }`)
  await shell.follow('Install Piko')
  await shell.run('unset -f piko')
}

let dnsSerial = 0

/** Points piko.example.com and its subdomains at an address. Without one, they do not exist. */
export function publishDns(address?: string): void {
  dnsSerial = Math.max(dnsSerial + 1, Math.floor(Date.now() / 1_000))
  const records = address === undefined ? '' : `piko 30 A ${address}\n*.piko 30 CNAME piko\n`
  writeFileSync(
    join(CLUSTER, 'example.zone'),
    `@ 30 SOA ns ops ${dnsSerial} 30 30 30 30\n${records}`,
  )
}

/** Gives a LoadBalancer Service its address, as a cloud controller does. */
export async function assignBalancer(shell: KubernetesShell, service: string): Promise<void> {
  const status = JSON.stringify({ status: { loadBalancer: { ingress: [{ ip: BALANCER }] } } })
  await shell.run(
    `kubectl --namespace piko patch service ${service} --subresource status --patch '${status}'`,
  )
}

/** Starts Pebble, and makes `piko init` use it instead of Let's Encrypt. */
export async function usePebble(shell: KubernetesShell): Promise<Pebble> {
  const ports = { httpPort: 80, tlsPort: 443 }
  const pebble = await Pebble.start({ address: NODE, dnsServer: `${DNS}:53`, ...ports })
  const flags = `--acme.directory ${pebble.directory} --acme.root-cas ${pebble.directoryCa}`
  shell.replacements.push(['piko init', `piko init ${flags}`])
  await trustCa(shell, pebble.rootFile)
  return pebble
}

/** Makes the shell's commands and the customer's agents trust a CA. */
export async function trustCa(shell: KubernetesShell, file: string): Promise<void> {
  await shell.run(`export NODE_EXTRA_CA_CERTS=${file} CURL_CA_BUNDLE=${file}`)
  const data = { 'ca.pem': readFileSync(file, 'utf8') }
  shell.values['acme.yaml'].push({
    config: { connect: { tls: { root_cas: '/etc/ca/ca.pem' } } },
    extraObjects: [{ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'ca' }, data }],
    extraVolumes: [{ name: 'ca', configMap: { name: 'ca' } }],
    extraVolumeMounts: [{ name: 'ca', mountPath: '/etc/ca' }],
  })
}

/**
 * An attempt to reach the load balancer while it has no pods leaves a conntrack entry without DNAT.
 * For two minutes, a connection that draws the same source port then fails with EHOSTUNREACH.
 */
export function deleteStaleConntrackEntries(): void {
  // The exit code is 1 if there are none.
  const { stderr } = spawnSync('conntrack', ['--delete', '--reply-src', BALANCER])
  expect(String(stderr)).toContain('flow entries have been deleted')
}

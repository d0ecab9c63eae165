import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { parse } from 'yaml'
import { ALERT_FILES } from '../../scripts/docs/monitoring-files.ts'
import { readPackageVersion } from '../../scripts/release/tools.ts'
import { FORWARD, readInstructions } from '../guides/layout-steps.ts'
import { blocksOf } from '../guides/page-steps.ts'
import { Prometheus } from '../support/monitoring/prometheus.ts'
import { SLOWLY } from '../procedures/operator-shell.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { TestCa } from '../support/tls/certificates.ts'
import { clientHeaders, createClients, INTERNAL_URL, post, underLoad } from './clients.ts'
import {
  assignBalancer,
  BALANCER,
  CLUSTER_SKIP_REASON,
  JOURNEY,
  newShell,
  NODE,
  publishDns,
  trustCa,
  usePebble,
} from './cluster.ts'
import { addReplica, enrollCustomer } from './customer.ts'
import type { KubernetesShell } from './kubernetes-shell.ts'
import { POD_MONITOR_KIND, scrapeConfigs } from './pod-monitors.ts'
import { deleteEachPod, killContainers, roll, settled } from './pods.ts'
import { startTraefik } from './traefik.ts'

/** Follows docs/deploy/kubernetes.md for each layout. */

skipTestsIf(CLUSTER_SKIP_REASON)

const ORDERS_URL = 'https://acme-orders.piko.example.com'

async function expectOwnLabels(shell: KubernetesShell): Promise<void> {
  const options = { jobs: {}, scrapeConfigs: await scrapeConfigs(shell), ruleFiles: ALERT_FILES }
  const prometheus = await Prometheus.start(options)
  const endpoints = async (series: string) =>
    new Set((await prometheus.labels(series)).map((labels) => labels['endpoint']))
  await expect.poll(() => prometheus.count('up == 1'), SLOWLY).toBe(5)
  await expect
    .poll(() => endpoints('piko_endpoint_requests_total{endpoint!="other"}'), SLOWLY)
    .toEqual(new Set(['acme-orders', 'public-ann--3000', 'shop']))
  expect(await endpoints('piko_agent_connected_tunnels')).toEqual(new Set(['shop']))
  expect(await prometheus.count('{endpoint=~"admin|http"}')).toBe(0)
  const names = (await prometheus.labels('{job=~".+"}')).flatMap((labels) => Object.keys(labels))
  expect(names.filter((name) => name.startsWith('exported_'))).toEqual([])
}

async function waitForInstallScript(shell: KubernetesShell): Promise<void> {
  const download = 'curl -fsS --max-time 5 https://piko.example.com/piko/v1/install.sh'
  await expect.poll(() => shell.run(download), SLOWLY).toContain('https://piko.example.com')
}

/** Checks `piko login`, `piko http` and enrolled agents, over verified HTTPS. */
async function expectPublicAccess(shell: KubernetesShell, ca: string): Promise<void> {
  await shell.follow('Share a local port')
  await enrollCustomer(shell)
  const headers = await clientHeaders(shell)
  const share = 'https://public-ann--3000.piko.example.com'
  await expect.poll(() => post(share, { ca }), SLOWLY).toBe('200 https')
  await expect.poll(() => post(ORDERS_URL, { ca, headers }), SLOWLY).toBe('200 https')
  expect(await post(ORDERS_URL, { ca })).toMatch(/^401 /)
}

/** Reaches another Service under the wildcard allowlist, through the documented sidecar. */
async function expectSidecarWorks(shell: KubernetesShell): Promise<void> {
  const ports = [{ addr: 15_000, endpoint_id: 'raw', token_file: '/etc/piko-forward/raw.token' }]
  shell.save('forward.yaml', JSON.stringify({ connect: { url: INTERNAL_URL }, ports }))
  await shell.run(`mkdir tokens
    piko service create raw --via acme --target shop.acme.svc.cluster.local:80 --protocol tcp
    piko token create --key-file piko/signing.pem --sub app --connect raw > tokens/raw.token`)
  const page = readFileSync('docs/reference/forward-tenants.md', 'utf8')
  const [createSecret, sidecar] = blocksOf(page.split('## Run as a Kubernetes sidecar')[1])
  await shell.run(createSecret.text)
  const spec = parse(sidecar.text.replace(/(?<=example.com\/piko).*/, `:${readPackageVersion()}`))
  const resources = { requests: { cpu: '150m' } }
  spec.containers = [{ name: 'app', image: 'busybox:stable', command: ['httpd', '-f'], resources }]
  await shell.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'app' }, spec })
  onTestFinished(() => shell.run('kubectl delete pod/app secret/piko-forward --now'))
  const request = "busybox wget -qO- --header 'x-forwarded-proto: raw' http://127.0.0.1:15000"
  await expect.poll(() => shell.run(`kubectl exec app -- ${request}`), SLOWLY).toBe('raw')
}

async function expectRevocationSurvivesKill(shell: KubernetesShell, ca: string): Promise<void> {
  const [valid, revoked] = [await clientHeaders(shell), await clientHeaders(shell, 'former')]
  expect(await post(ORDERS_URL, { ca, headers: revoked })).toBe('200 https')
  const pods = await shell.get('pods --namespace piko')
  await shell.run('piko token revoke --sub former')
  await killContainers(shell, pods)
  await shell.run('kubectl --namespace piko delete pods --all --now')
  await settled(shell, 'piko')
  await expect.poll(() => post(ORDERS_URL, { ca, headers: valid }), SLOWLY).toBe('200 https')
  expect(await post(ORDERS_URL, { ca, headers: revoked })).toMatch(/^401 .*revoked/)
}

test(
  'behind a LoadBalancer, a cluster gets certificates after late DNS, and survives restarts',
  JOURNEY,
  async () => {
    const shell = await newShell()
    const pebble = await usePebble(shell)
    const ca = pebble.rootPem
    await shell.apply(POD_MONITOR_KIND)
    await shell.follow('Install Piko')
    await shell.follow('Log in as an admin')
    await expect
      .poll(() => shell.run('piko certificate list --json'), SLOWLY)
      .toMatch(/DNS|resolve/)

    await assignBalancer(shell, 'piko-proxy')
    await shell.follow('Create the DNS records')
    publishDns(BALANCER)
    const publishedMs = Date.now()
    await waitForInstallScript(shell)
    process.stdout.write(`certificate: ${Date.now() - publishedMs} ms after the DNS record\n`)
    expect(pebble.orderCount('piko.example.com')).toBeLessThanOrEqual(5)
    await expectPublicAccess(shell, ca)
    await shell.follow('Expose a Kubernetes Service')
    await shell.follow('Monitor with the Prometheus Operator')

    const options = { headers: await clientHeaders(shell), ca }
    const clients = ['https://shop.piko.example.com', ORDERS_URL].flatMap((url) =>
      createClients(url, () => options),
    )
    for (const client of clients) await expect.poll(client, SLOWLY).toBe('200 https')
    await expectOwnLabels(shell)
    await shell.run('piko server doctor')

    // From here on, the agents have only the identities on their volumes.
    await shell.run('kubectl --namespace acme delete secret join-key')
    const all = ['piko', 'shop', 'acme']
    await underLoad(clients, ['a roll of nodes and agents', () => roll(shell, all)])
    await underLoad(clients, ['the deletion of each pod', () => deleteEachPod(shell, all)])

    await shell.paste(FORWARD)
    const agents = await shell.run('piko device list --output table')
    expect(agents.match(/^acme-\d .*\bonline\b/gm)).toHaveLength(2)
    expect(await shell.run('piko device list --search duplicated')).not.toContain('acme')
    await expectRevocationSurvivesKill(shell, ca)
  },
)

test.for([
  ['gateway', '--gateway gateways/public'],
  ['ingress', '--ingress traefik --tls-secret public'],
])(
  'a cluster works behind a Traefik %s that terminates TLS',
  JOURNEY,
  async ([provider, flags]) => {
    const shell = await newShell()
    const ca = new TestCa()
    const { cert, key } = ca.issue({ names: ['DNS:piko.example.com', 'DNS:*.piko.example.com'] })
    await trustCa(shell, ca.cert)
    await startTraefik(shell, provider, { cert, key })
    shell.replacements.push(['10.42.0.0/16', `${NODE}/32`], ['--gateway gateways/public', flags])
    await shell.follow('Install behind an Ingress or Gateway')
    if (provider === 'ingress')
      await shell.run(
        `kubectl --namespace piko create secret tls public --cert ${cert} --key ${key}`,
      )
    publishDns(NODE)
    await shell.follow('Log in as an admin')
    await waitForInstallScript(shell)
    await expectPublicAccess(shell, ca.pem)
    expect(await post(ORDERS_URL.replace('https', 'http'), {})).toMatch(/^404 /)
    await shell.run('piko server doctor')
    if (provider === 'gateway') await expectRevocationSurvivesKill(shell, ca.pem)
  },
)

test('with a private proxy port, agents use port 443 and clients cannot', JOURNEY, async () => {
  const shell = await newShell()
  const pebble = await usePebble(shell)
  await shell.follow('Keep the proxy port private')
  await assignBalancer(shell, 'piko-upstream')
  publishDns(BALANCER)
  await shell.follow('Log in as an admin')
  await waitForInstallScript(shell)
  await enrollCustomer(shell)
  const headers = { ...(await clientHeaders(shell)), 'x-piko-endpoint': 'acme-orders' }
  await expect.poll(() => post(INTERNAL_URL, { headers }), SLOWLY).toBe('200 http')
  expect(await post('https://piko.example.com', { headers, ca: pebble.rootPem })).toMatch(/^40\d /)
  await addReplica(shell)
  await expectSidecarWorks(shell)
})

test('applying the GitOps recipe twice changes nothing', JOURNEY, async () => {
  const shell = await newShell()
  await usePebble(shell)
  const recipe = 'GitOps: Argo CD and `helm template`'
  await shell.perform(readInstructions(shell.findSection('Install Piko'), 'kubernetes')[0])
  await shell.follow(recipe)
  await settled(shell, 'piko')
  const kinds = 'all,configmaps,secrets,networkpolicies,poddisruptionbudgets,serviceaccounts'
  // Controllers update the status, so compare the generation where there is one.
  const listVersions = async () =>
    (await shell.get(`${kinds} --namespace piko`)).map(({ kind, metadata }) =>
      [kind, metadata.name, metadata.uid, metadata.generation ?? metadata.resourceVersion].join(
        ' ',
      ),
    )
  const before = await listVersions()
  await shell.perform(readInstructions(shell.findSection(recipe), 'kubernetes').at(-1))
  expect(await listVersions()).toEqual(before)
})

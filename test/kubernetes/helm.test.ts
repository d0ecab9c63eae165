import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { parse } from 'yaml'
import { readInstructions } from '../guides/layout-steps.ts'
import { releases } from '../releases/releases.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { ApiServer, whyNoApiServer } from './api-server.ts'
import { findHelm, HelmRelease, KEY_FILES } from './helm-release.ts'
import { POD_MONITOR_KIND } from './pod-monitors.ts'

/** What Helm 3 and Helm 4 do to a running release of the server chart, on a real API server. */

const SKIP_REASON = whyNoApiServer()
skipTestsIf(SKIP_REASON)

const api = new ApiServer()
/** Holds the last chart that kept the cluster secret in its revisions. */
const oldFolder = mkdtempSync(join(tmpdir(), 'piko-old-chart-'))

/** Lets the API server store objects of a kind, without validating them. */
function defineKind(group: string, kind: string) {
  const plural = `${kind.toLowerCase()}s`
  const annotations = { 'api-approved.kubernetes.io': 'unapproved, for tests' }
  return {
    ...POD_MONITOR_KIND,
    metadata: { name: `${plural}.${group}`, annotations },
    spec: { ...POD_MONITOR_KIND.spec, group, names: { kind, plural } },
  }
}

beforeAll(async () => {
  if (SKIP_REASON !== undefined) return
  const { commit } = releases().find(({ version }) => version === '0.6.0')
  const input = execFileSync('git', ['archive', commit, 'deploy/helm/piko'])
  execFileSync('tar', ['-x', '-C', oldFolder], { input })
  await api.start()
  const items = [
    POD_MONITOR_KIND,
    defineKind('monitoring.coreos.com', 'PrometheusRule'),
    defineKind('gateway.networking.k8s.io', 'HTTPRoute'),
  ]
  const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
  await api.run(`echo '${list}' | kubectl apply -f -
    kubectl wait --for condition=Established customresourcedefinitions --all`)
})

afterAll(() => api.stop())

async function applyOldChart(release: HelmRelease, changes = {}): Promise<void> {
  const { chart } = release
  release.chart = join(oldFolder, 'deploy/helm/piko')
  await release.apply(changes)
  release.chart = chart
}

function generatePublicKey(): string {
  const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return String(publicKey.export({ type: 'spki', format: 'pem' }))
}

function setInlineKey({ values: { config } }: HelmRelease, key: string): void {
  for (const port of ['proxy', 'upstream']) config[port].auth.ecdsa_public_key = key
}

const readSpec = async (release: HelmRelease) => (await release.get('statefulset piko')).spec

async function readConfig(release: HelmRelease) {
  return parse((await readSpec(release)).template.metadata.annotations['piko/config'])
}

/** The keys of the proxy, upstream and admin ports. */
async function readKeys(release: HelmRelease): Promise<string[]> {
  const config = await readConfig(release)
  return ['proxy', 'upstream', 'admin'].map((port) => config[port].auth.ecdsa_public_key)
}

/** The ports of the container and of every Service, as `name number/protocol`. */
async function listPorts(release: HelmRelease): Promise<string[]> {
  const { items } = await release.get('statefulsets,services')
  return items
    .flatMap(({ spec }) => spec.ports ?? spec.template.spec.containers[0].ports)
    .map(
      ({ name, port, containerPort, protocol }) => `${name} ${port ?? containerPort}/${protocol}`,
    )
    .toSorted()
}

describe.concurrent.each([3, 4])('with Helm %i', { timeout: 600_000 }, (major) => {
  const helm = findHelm(major)
  skipTestsIf(helm === undefined ? `Helm ${major} is not in PATH (see README.md)` : undefined)
  const prepare = () => HelmRelease.prepare(api, helm)
  const prepareInline = async () => (await prepare()).useInlineKeys()

  test('after a rotation, no upgrade without the key files brings the old key back', async () => {
    const release = await prepare()
    await release.apply()
    const key = generatePublicKey()
    release.save('piko/public.pem', key)
    await release.apply()
    const upgrade = (flags) => release.helm(`upgrade piko ${release.chart} ${flags}`)
    await expect(upgrade('--values piko/values.yaml')).rejects.toThrow('is missing')
    await upgrade('--reuse-values --set replicaCount=4')
    expect(await readKeys(release)).toEqual([key, key, release.read('piko/admin-public.pem')])
  })

  test('a release moves from inline keys to key files and back without a restart', async () => {
    const release = await prepare()
    await release.useInlineKeys().apply()
    const { template } = await readSpec(release)
    for (const port of ['proxy', 'upstream', 'admin'])
      release.values.config[port].auth.ecdsa_public_key = undefined
    await release.apply({ requirePublicKeys: true }, KEY_FILES)
    expect((await readSpec(release)).template).toEqual(template)
    await release.useInlineKeys().apply()
    expect((await readSpec(release)).template).toEqual(template)
  })

  test('recovering from a typo as the manual says keeps the last good change', async () => {
    const release = await prepare()
    const { proxy } = release.values.config
    proxy.access = [{ endpoint: 'www', allow: ['public'] }]
    await release.apply()
    delete proxy.access
    await release.apply()
    const goodValues = release.read('piko/values.yaml')
    proxy.timout = '1m'
    await expect(release.apply()).rejects.toThrow('timout')
    release.save('piko/values.yaml', goodValues)
    await release.paste('docs/manage/kubernetes.md#recover-from-a-failed-upgrade')
    expect((await readConfig(release)).proxy).not.toHaveProperty('access')
  })

  test('without requirePublicKeys, an upgrade that forgets the key files opens no port', async () => {
    const release = await prepare()
    await release.apply({ requirePublicKeys: false, config: {} })
    const keys = await readKeys(release)
    const upgrade = () => release.helm(`upgrade piko ${release.chart} --values piko/values.yaml`)
    await expect(upgrade()).rejects.toThrow('Add --set-file publicKeys.')
    expect(await readKeys(release)).toEqual(keys)

    await release.kubectl('annotate statefulset piko piko/signing-key-file- piko/admin-key-file-')
    await upgrade()
    expect((await readConfig(release)).proxy).not.toHaveProperty('auth')
  })

  test('without requirePublicKeys, inline keys can replace key files only if they are equal', async () => {
    const release = await prepare()
    await release.apply({ requirePublicKeys: false })
    const key = release.read('piko/public.pem')
    setInlineKey(release.useInlineKeys(), generatePublicKey())
    await expect(release.apply()).rejects.toThrow('Add --set-file publicKeys.signing')
    setInlineKey(release, key)
    await release.apply()
  })

  test.each([
    ['this chart', (release) => release.apply({}, KEY_FILES)],
    ['an older chart', applyOldChart],
  ])('a stale key file cannot undo a rotation in the values of %s', async (_, install) => {
    const release = await prepareInline()
    await install(release)
    const rotated = generatePublicKey()
    setInlineKey(release, rotated)
    await release.apply()
    await expect(release.apply({}, KEY_FILES)).rejects.toThrow('has two keys')
    release.save('piko/public.pem', rotated)
    await release.apply({}, KEY_FILES)
    const adminKey = release.read('piko/admin-public.pem')
    expect(await readKeys(release)).toEqual([rotated, rotated, adminKey])
  })

  test('a restore installs the key file and the existing cluster Secret', async () => {
    const release = await prepare()
    const key = generatePublicKey()
    release.save('piko/public.pem', key)
    await release.kubectl('create secret generic piko-cluster --from-literal=cluster-secret=saved')
    await release.apply({}, KEY_FILES)
    expect((await readKeys(release)).slice(0, 2)).toEqual([key, key])
    expect(await release.readSecret()).toBe('saved')
  })

  test('a rollback keeps a rotated cluster secret', async () => {
    const release = await prepare()
    await release.apply()
    expect(await release.readSecret()).toHaveLength(48)
    await release.storeSecret('rotated')
    await release.apply({ image: { tag: 'typo' } })
    await release.helm('rollback piko')
    expect(await release.readSecret()).toBe('rotated')
  })

  test('a release of an older chart keeps its secret through upgrades and rollbacks', async () => {
    const release = await prepareInline()
    await applyOldChart(release)
    const secret = await release.readSecret()
    await release.apply({}, KEY_FILES)
    await release.helm('rollback piko')
    await release.apply({}, KEY_FILES)
    expect(await release.readSecret()).toBe(secret)

    // The first step of a rotation includes an upgrade.
    await release.storeSecret('accepted')
    await release.apply()
    await release.storeSecret('rotated')
    await release.apply({ image: { tag: 'typo' } })
    await release.helm('rollback piko')
    expect(await release.readSecret()).toBe('rotated')

    // A rollback cannot return to the older chart now, but an upgrade can.
    await expect(release.helm('rollback piko 1')).rejects.toThrow('piko-cluster')
    await applyOldChart(release, { clusterSecret: { existingSecret: 'piko-cluster' } })
    await release.apply()
    expect(await release.readSecret()).toBe('rotated')
  })

  test('a release that this chart installed can move to an older chart', async () => {
    const release = await prepareInline()
    await release.apply({}, KEY_FILES)
    await release.storeSecret('rotated')
    await applyOldChart(release, { clusterSecret: { existingSecret: 'piko-cluster' } })
    expect(await release.readSecret()).toBe('rotated')
  })

  test('turning autoscaling on and off loses no node', async () => {
    const release = await prepare()
    const countNodes = async () => (await readSpec(release)).replicas
    await release.apply({ replicaCount: 5 })
    await release.apply({ autoscaling: { enabled: true } })
    expect(await countNodes()).toBe(5)
    // The autoscaler uses the same subresource.
    await release.kubectl('scale statefulset piko --replicas 7')
    await release.apply({ minReadySeconds: 6 })
    expect(await countNodes()).toBe(7)
    const turnOff = release.apply({ autoscaling: { enabled: false } })
    await expect(turnOff).rejects.toThrow('Set replicaCount to 7')
    await release.apply({ replicaCount: 7 })
    expect(await countNodes()).toBe(7)
    await release.apply({ replicaCount: 6 }, major === 4 ? '--force-conflicts' : '')
    expect(await countNodes()).toBe(6)
  })

  test("with GitOps, turning autoscaling on after the manual's step loses no node", async () => {
    const release = await prepare()
    const runLastCommand = (section) => {
      const { command } = readInstructions(section, 'kubernetes').at(-1)
      return release.run(
        command
          .replace(/^helm/, findHelm(major))
          .replace('--namespace piko', `--namespace ${release.namespace}`)
          .replace('deploy/helm/piko', release.chart),
      )
    }
    const render = (changes) => {
      release.save('piko/values.yaml', JSON.stringify(Object.assign(release.values, changes)))
      return runLastCommand('docs/deploy/kubernetes.md#gitops-argo-cd-and-helm-template')
    }
    await render({ clusterSecret: { existingSecret: 'piko-cluster' } })
    await runLastCommand('docs/manage/kubernetes.md#deploy-with-gitops')
    await render({ autoscaling: { enabled: true } })
    expect((await readSpec(release)).replicas).toBe(3)
  })

  test('a release that always had autoscaling leaves the count to the autoscaler', async () => {
    const release = await prepareInline()
    await applyOldChart(release, { autoscaling: { enabled: true } })
    await release.apply()
    await release.kubectl('scale statefulset piko --replicas 7')
    await release.apply({ image: { tag: 'typo' } })
    await release.helm('rollback piko')
    expect((await readSpec(release)).replicas).toBe(7)
  })

  test('turning DNS, routes and monitoring on and off loses no node, port or secret', async () => {
    const release = await prepare()
    await release.apply()
    const { server } = release.values
    const inspect = async () => ({
      replicas: (await readSpec(release)).replicas,
      secret: await release.readSecret(),
      ports: await listPorts(release),
      objects: (await release.get('httproutes,ingresses,podmonitors,prometheusrules')).items.length,
    })
    const toggle = (enabled) => {
      const names = ['httpRoute', 'upstreamHttpRoute', 'ingress', 'podMonitor', 'prometheusRule']
      const values = Object.fromEntries(names.map((name) => [name, { enabled }]))
      return release.apply({ ...values, server: { ...server, dnsPort: enabled ? 8053 : 0 } })
    }
    const before = await inspect()
    if (major === 3) {
      const { stderr } = await toggle(true).catch((error) => error)
      await release.run(stderr.match(/^ +kubectl .*/gm).join('\n'))
    }
    await toggle(true)
    const dns = ['dns 53/TCP', 'dns 8053/TCP', 'dns-udp 53/UDP', 'dns-udp 8053/UDP']
    const ports = [...before.ports, ...dns].toSorted()
    expect(await inspect()).toEqual({ ...before, ports, objects: 5 })
    await toggle(false)
    expect(await inspect()).toEqual(before)
  })

  test('an upgrade overwrites an edit of the ConfigMap', async () => {
    const release = await prepare()
    await release.apply({ configSource: 'configMap' })
    const { data } = await release.get('configmap piko')
    await release.kubectl(`patch configmap piko --patch '{"data":{"server.yaml":"edited"}}'`)
    await release.apply({}, major === 4 ? '--force-conflicts' : '')
    expect((await release.get('configmap piko')).data).toEqual(data)
  })
})

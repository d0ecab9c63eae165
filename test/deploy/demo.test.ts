import { createServer } from 'node:http'
import { readFileSync } from 'node:fs'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { parse } from 'yaml'
import { docker, dockerLater, ready, startProgram, whyNoEngine } from './containers.ts'
import { get, load } from './requests.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoEngine())

const FOLDER = 'docs/demo'

interface ComposeService {
  readonly image: string
  readonly command?: readonly string[]
  readonly volumes?: readonly string[]
  readonly ports?: readonly string[]
  readonly networks: { readonly piko?: { readonly ipv4_address: string } }
}

/** The services of the demo's file, without Grafana, whose image Debian has not. */
const { services } = parse(readFileSync(`${FOLDER}/docker-compose.yaml`, 'utf8'), {
  merge: true,
}) as { services: Readonly<Record<string, ComposeService>> }

const NODES = ['piko-1', 'piko-2', 'piko-3'] as const
/** Two tunnels each: so many listeners dial at once when a node leaves. */
const ENDPOINTS = ['my-endpoint', 'a', 'b', 'c', 'd', 'e', 'f', 'g'] as const
/** Its service answers 503. */
const BUSY = 'busy'
const TUNNELS = 2 * (ENDPOINTS.length + 1)

/** Runs a service of the file as compose does: its name is its host name. */
function up(name: string): void {
  const service = services[name] as ComposeService
  const { image, command = [], volumes = [], ports = [], networks } = service
  const address = networks.piko?.ipv4_address
  const folders = ['/tmp', '/var/lib/nginx', '/var/log/nginx']
  docker(
    'run',
    '--detach',
    '--read-only',
    '--name',
    name,
    '--network',
    'piko-demo',
    ...(address === undefined ? [] : ['--ip', address]),
    ...folders.flatMap((folder) => ['--tmpfs', folder]),
    ...volumes.flatMap((volume) => ['--volume', resolve(FOLDER, volume)]),
    ...ports.flatMap((port) => ['--publish', port]),
    image,
    ...command,
  )
  onTestFinished(() => void docker('rm', '--force', name))
}

/** The demo with a service and an agent of this machine; the agent's tunnels are up. */
async function startDemo(): Promise<void> {
  docker('network', 'create', '--subnet', '172.31.77.0/24', 'piko-demo')
  onTestFinished(() => void docker('network', 'rm', 'piko-demo'))
  for (const name of [...NODES, 'nginx', 'prometheus']) up(name)
  await Promise.all(NODES.map(async (name) => ready(name)))
  const port = await startService(200)
  const busy = await startService(503)
  const endpoints = ENDPOINTS.map((name) => `${name}/127.0.0.1:${port}`)
  endpoints.push(`${BUSY}/127.0.0.1:${busy}`)
  const flags = endpoints.flatMap((endpoint) => ['--endpoints', endpoint])
  startProgram('build/pico', ['agent', ...flags, '--access-log.disable'])
  while ((await tunnels()) < TUNNELS);
}

/** A service that answers every request with the status; its port. */
async function startService(status: number): Promise<number> {
  const service = createServer((_request, response) => {
    response.statusCode = status
    response.end('hello')
  })
  await once(service.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void service.close())
  return (service.address() as { port: number }).port
}

/** The names of the alerts that Prometheus evaluates. */
async function prometheusAlerts(): Promise<readonly string[]> {
  const response = await fetch('http://127.0.0.1:9090/api/v1/rules')
  const { data } = (await response.json()) as {
    data: { groups: readonly { rules: readonly { name: string }[] }[] }
  }
  return data.groups.flatMap(({ rules }) => rules.map(({ name }) => name))
}

/** Tunnels of all nodes that are there, but one. */
async function tunnels(butOf?: string): Promise<number> {
  const response = await fetch('http://127.0.0.1:8002/status/cluster/nodes')
  const nodes = (await response.json()) as { id: string; status: string; upstreams: number }[]
  const counted = nodes.filter(({ id, status }) => id !== butOf && status === 'active')
  return counted.reduce((sum, { upstreams }) => sum + upstreams, 0)
}

test(
  'demo: no GET fails when a node behind NGINX gets docker kill or docker stop',
  { timeout: 240_000 },
  async () => {
    await startDemo()
    await expect.poll(prometheusAlerts).toContain('PikoNodeDown')
    expect(await get(8_000)).toBe('200')
    const GETS = { port: 8_000, count: 10_000, atOnce: 16 } as const
    const killed = await load({ ...GETS, midway: () => void dockerLater('kill', 'piko-1') })
    expect(killed).toEqual({ '200': 10_000 })
    docker('start', 'piko-1')
    await ready('piko-1')
    while ((await tunnels()) < TUNNELS);
    let stopping: Promise<readonly [string, string]> | undefined
    const midway = (): void => {
      const stopped = dockerLater('stop', '--time', '10', 'piko-2')
      stopping = Promise.all([stopped, getStatusOnceTunnelsMoved('piko-2')])
    }
    expect(await load({ ...GETS, midway })).toEqual({ '200': 10_000 })
    // The tunnels move before Docker kills the node.
    expect((await stopping)?.[1]).toBe('running')
    expect(await get(8_000)).toBe('200')
  },
)

test(
  'demo: 503s from one service do not cause GETs to another service to fail',
  { timeout: 120_000 },
  async () => {
    await startDemo()
    let busy: Promise<readonly string[]> | undefined
    const midway = (): void => void (busy = busyAnswers())
    expect(await load({ port: 8_000, count: 5_000, atOnce: 16, midway })).toEqual({ '200': 5_000 })
    expect(await busy).toEqual(Array.from({ length: 20 }, () => '503'))
  },
)

/** What twenty GETs of the busy service get, one after the other. */
async function busyAnswers(): Promise<readonly string[]> {
  const answers: string[] = []
  while (answers.length < 20) answers.push(await get(8_000, undefined, BUSY))
  return answers
}

/** Waits until all tunnels lead to other nodes, and returns the status of this node's container. */
async function getStatusOnceTunnelsMoved(node: string): Promise<string> {
  while ((await tunnels(node)) < TUNNELS);
  return dockerLater('inspect', '--format', '{{.State.Status}}', node)
}

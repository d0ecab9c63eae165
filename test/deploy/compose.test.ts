import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { parse } from 'yaml'
import { docker, ready, whyNoEngine } from './containers.ts'
import { get } from './requests.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoEngine())

interface ComposeService {
  readonly image: string
  readonly command?: readonly string[]
  readonly ports?: readonly string[]
  readonly volumes?: readonly string[]
  readonly read_only?: boolean
  readonly cap_drop?: readonly string[]
}

const FILE = 'deploy/compose/docker-compose.yaml'
const { services, volumes } = parse(readFileSync(FILE, 'utf8')) as {
  services: Readonly<Record<string, ComposeService>>
  volumes: Readonly<Record<string, unknown>>
}

/** Runs a service of the file as compose does: its name is its host name. */
function up(name: string, flags: readonly string[] = []): void {
  const { image, command = [], ports = [], ...safe } = services[name] as ComposeService
  const options = [
    ...ports.flatMap((port) => ['--publish', port]),
    ...(safe.volumes ?? []).flatMap((volume) => ['--volume', `compose-${volume}`]),
    ...(safe.read_only === true ? ['--read-only'] : []),
    ...(safe.cap_drop ?? []).flatMap((capability) => ['--cap-drop', capability]),
  ]
  const network = ['--network', 'piko-compose', '--network-alias', name]
  const program = [image, ...command, ...flags]
  docker('run', '--detach', '--name', `compose-${name}`, ...network, ...options, ...program)
  onTestFinished(() => void docker('rm', '--force', `compose-${name}`))
}

/** Makes the network and the volumes of the file. */
function prepare(): void {
  docker('network', 'create', 'piko-compose')
  onTestFinished(() => void docker('network', 'rm', 'piko-compose'))
  for (const name of Object.keys(volumes)) {
    docker('volume', 'create', `compose-${name}`)
    onTestFinished(() => void docker('volume', 'rm', `compose-${name}`))
  }
}

test("compose: a revocation survives recreating the node's container", async () => {
  const piko = (line: string) =>
    JSON.parse(docker('exec', 'compose-piko', 'piko', ...line.split(' '), '--output', 'json'))
  prepare()
  // Without keys, only an admin port on a loopback address takes writes.
  up('piko', ['--admin.bind-addr', '127.0.0.1:8002'])
  await ready('compose-piko')
  expect(piko('admin revoke --sub device')).toMatchObject({ durable: true })
  docker('rm', '--force', 'compose-piko')
  up('piko')
  await ready('compose-piko')
  expect(piko('status revocations')).toMatchObject({ revocations: [{ id: 'sub:device' }] })
})

test('compose: requests reach the service through the agent', async () => {
  prepare()
  for (const name of Object.keys(services)) up(name)
  await ready('compose-piko')
  await ready('compose-agent')
  expect(await get(8_000, undefined, 'my-compose-service')).toBe('200')
})

import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { listen } from '#sdk/index.ts'
import { docker, ready, startContainer, whyNoEngine } from './containers.ts'
import { get } from './requests.ts'
import { expectLibcCalls } from '../support/piko/expect-libc-calls.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoEngine())

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }

test('image: is under 150 MB, runs as non-root, and has version and licence labels', () => {
  const [image] = JSON.parse(docker('image', 'inspect', 'piko:latest')) as [Image]
  expect(image.Size).toBeLessThan(150_000_000)
  expect(image.Config.User).toBe('65532:65532')
  expect(image.Config.Labels['org.opencontainers.image.version']).toBe(version)
  expect(image.Config.Labels['org.opencontainers.image.licenses']).toBe('MIT')
  for (const name of ['pico:latest', `piko:${version}`])
    expect(docker('run', '--rm', name, '--version')).toMatch(`piko ${version}`)
})

test('image: contains no shell', () => {
  const run = ['run', '--rm', '--entrypoint', '/bin/sh', 'piko:latest', '-c', 'true']
  expect(() => docker(...run)).toThrow('no such file or directory')
})

test('image: a node limited to 128 MiB holds 1,000 tunnels', async () => {
  const name = startContainer('piko-small', [
    '--memory',
    '128m',
    '--publish',
    '28001:8001',
    '--publish',
    '28002:8002',
    'piko:latest',
    'server',
  ])
  await ready(name)
  const url = 'http://127.0.0.1:28001'
  const service = { tunnels: 1, url }
  const names = Array.from({ length: 1_000 }, (_, index) => `endpoint-${index}`)
  const listeners = await Promise.all(names.map(async (endpoint) => listen(endpoint, service)))
  onTestFinished(async () => {
    await Promise.all(listeners.map(async (listener) => listener.shutdown()))
  })
  const state = JSON.parse(docker('inspect', name, '--format', '{{json .State}}')) as State
  expect([state.Running, state.OOMKilled]).toEqual([true, false])
  const metrics = await (await fetch('http://127.0.0.1:28002/metrics')).text()
  expect(metrics).toContain('piko_upstreams_connected_upstreams 1000')
})

test('image: the health check passes for an agent that listens on no port', () => {
  const name = startContainer('piko-agent', ['piko:latest', 'agent', 'http', 'e', '1'])
  expect(docker('exec', name, 'piko', 'health', '--optional')).toContain('connection refused at')
})

test('image: an agent limits its socket buffers through libc, without a warning', async () => {
  const service = createServer((_request, response) => void response.end('hello'))
  await once(service.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void service.close())
  const { port } = service.address() as { port: number }
  const ports = ['--publish', '28000:8000', '--publish', '28001:8001']
  await ready(startContainer('piko-libc-node', [...ports, 'piko:latest', 'server']))
  const agent = ['agent', 'http', 'my-endpoint', `127.0.0.1:${port}`]
  const url = ['--connect.url', 'http://127.0.0.1:28001']
  const name = startContainer('piko-libc', ['--network', 'host', 'piko:latest', ...agent, ...url])
  const readStderr = () => spawnSync('docker', ['logs', name], { encoding: 'utf8' }).stderr
  await expect.poll(readStderr, { timeout: 30_000 }).toContain('"msg":"connected"')
  expect(await get(28_000)).toBe('200')
  await expectLibcCalls(port, readStderr())
})

const QEMU = '/usr/bin/qemu-aarch64-static'
test('image: the arm64 image proxies a request', async ({ skip }) => {
  if (!existsSync(QEMU)) skip(`${QEMU} is missing (apt-get install qemu-user-static)`)
  const ports = ['28000:8000', '28001:8001', '28002:8002'].flatMap((port) => ['--publish', port])
  const emulated = ['--volume', `${QEMU}:/qemu:ro`, '--entrypoint', '/qemu', '--no-healthcheck']
  const image = ['--platform', 'linux/arm64', 'piko:arm64']
  // An emulator reads no `#!`: what the entrypoint names there is said here.
  const program = ['/usr/bin/node', '/usr/bin/piko', 'server']
  const name = startContainer('piko-arm64', [...ports, ...emulated, ...image, ...program])
  const health = ['/qemu', '/usr/bin/node', '/usr/bin/piko', 'health', '--ready']
  await ready(name, health)
  expect((await fetch('http://127.0.0.1:28002/health')).status).toBe(200)
  const listener = await listen('my-endpoint', { url: 'http://127.0.0.1:28001' })
  onTestFinished(async () => listener.shutdown())
  listener.serve(createServer((_request, response) => void response.end('hello')))
  expect(await get(28_000)).toBe('200')
})

test('image: includes the third-party licences', () => {
  const name = 'piko-licences'
  docker('create', '--name', name, 'piko:latest')
  onTestFinished(() => void docker('rm', name))
  const licences = docker('cp', `${name}:/usr/share/piko/THIRD_PARTY_LICENSES.txt`, '-')
  for (const part of ['Node.js is licensed', 'jose@6']) expect(licences).toContain(part)
  expect(docker('cp', `${name}:/usr/share/doc/libc6/copyright`, '-')).toContain('GNU C Library')
})

interface Image {
  readonly Size: number
  readonly Config: { readonly User: string; readonly Labels: Readonly<Record<string, string>> }
}

interface State {
  readonly Running: boolean
  readonly OOMKilled: boolean
}

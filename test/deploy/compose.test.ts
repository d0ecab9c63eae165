import { execFile } from 'node:child_process'
import { once } from 'node:events'
import {
  chownSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { docker, dockerLater, startContainer, whyNoEngine } from './containers.ts'
import { get } from './requests.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { Pebble, PEBBLE_SKIP_REASON } from '../support/tls/pebble.ts'

skipTestsIf(whyNoEngine() ?? PEBBLE_SKIP_REASON)

const INIT = 'piko:latest init --domain piko.test --email ops@piko.test --for compose'
const MOUNT = '--volume "$PWD:/work" --workdir /work'

/** Creates a user's directory, and a function that runs a shell script in it. */
function createHome(uid: number) {
  const cwd = mkdtempSync(join(tmpdir(), 'piko compose-'))
  chownSync(cwd, uid, uid)
  const sh = async (script) => (await promisify(execFile)('sh', ['-ec', script], { cwd })).stdout
  return { cwd, sh }
}

/** Docker would relay IPv6 clients from a private address, so nothing may listen for them. */
async function expectIpv4Only(...ports: number[]) {
  for (const port of ports) {
    const socket = connect(port, '::1')
    onTestFinished(() => void socket.destroy())
    await expect(once(socket, 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' })
  }
}

test.each([0, 1_234])(
  'compose: the steps that piko init prints for user %i serve HTTPS',
  async (uid) => {
    const { cwd, sh } = createHome(uid)
    const address = /inet ([\d.]+)/.exec(await sh('ip -4 address show docker0'))[1]
    const pebble = await Pebble.start({ address, tlsPort: 443, httpPort: 80 })
    writeFileSync(join(cwd, 'ca.pem'), readFileSync(pebble.directoryCa))
    const acme = `--acme.directory ${pebble.directory} --acme.root-cas ca.pem`
    const printed = await sh(`docker run --rm --user ${uid}:${uid} ${MOUNT} ${INIT} ${acme}`)
    const step = (text) => printed.match(/(?<=^ {4}).*/gm).find((line) => line.includes(text))
    const run = (...lines) => sh([step('piko()'), ...lines].join('\n'))
    onTestFinished(() => dockerLater('compose', '--project-name', 'piko-test', 'down'))
    await run(
      ...['docker compose', 'piko login', '> agent.token', '> client.token', '> ann.token'].map(
        step,
      ),
    )

    await run('echo a passphrase that is long enough > passphrase')
    const backUp = (path) => run(`piko backup create ${path} --passphrase-file passphrase`)
    await expect(backUp('/tmp/piko.backup')).rejects.toThrow(/read-only/i)
    await backUp('piko.backup')
    await expect(run('export PIKO_ADMIN_URL=http://127.0.0.1:1', 'piko node list')).rejects.toThrow(
      /piko: .*127\.0\.0\.1:1\b/,
    )

    const [node] = JSON.parse(docker('inspect', 'piko-test-piko-1'))
    expect(node.Config.User).toBe(uid === 0 ? '65532:65532' : '1234:1234')
    expect(docker('port', node.Id, '8002')).toBe('127.0.0.1:8002')
    await expectIpv4Only(443, 80)
    const mounted = node.Mounts.flatMap(({ Source }) => readdirSync(Source, { recursive: true }))
    expect(mounted.join()).not.toMatch(/signing\.pem|admin\.pem|admin\.token/)
    expect((await fetch('http://127.0.0.1:8002/api/v1/cluster')).status).toBe(401)

    const trust = `--cacert ${pebble.rootFile} --connect-to ::127.0.0.1: --noproxy '*' -fsSL`
    const curl = (command) => eventually(() => sh(`${command} ${trust}`))
    const installScript = await curl('curl http://piko.test/piko/v1/install.sh')
    const [, checksum, bundle] = /([\da-f]{64}) +(piko_\S+\.cjs)/.exec(installScript)
    await curl(`curl -O https://piko.test/piko/v1/download/${bundle}`)
    expect(await sh(`sha256sum ${bundle}`)).toContain(checksum)
    expect(await sh(`node ${bundle} --version`)).toContain('piko')

    const service = createServer((_, response) => response.end('hello'))
    await once(service.listen(3_000, '127.0.0.1'), 'listening')
    onTestFinished(() => service.close().closeAllConnections())
    const client = [
      ['--network=host', '--add-host=piko.test:127.0.0.1', `--user=${uid}`],
      [`--volume=${cwd}:/work`, '--workdir=/work', '--env=HOME=/work'],
      [`--volume=${pebble.rootFile}:/root.pem`, '--env=SSL_CERT_FILE=/root.pem', 'piko:latest'],
    ].flat()
    startContainer('compose-agent', [...client, ...step('piko agent').split(' ').slice(1)])
    expect(await curl(step('curl'))).toBe('hello')
    await expect(sh(`curl https://my-app.piko.test ${trust}`)).rejects.toThrow('error: 401')
    await dockerLater(
      'run',
      '--rm',
      ...client,
      'login',
      'https://piko.test',
      '--token-file=ann.token',
    )
    startContainer('compose-share', [...client, 'http', '3000', '--name=demo'])
    expect(await curl('curl https://public-ann--demo.piko.test')).toBe('hello')

    // The access rule and the certificates survive moving the directory.
    await run(step('piko rule'), 'docker compose --file piko/compose.yaml down')
    const orderCount = pebble.orderCount()
    renameSync(join(cwd, 'piko'), join(cwd, 'moved'))
    await sh('docker compose --file moved/compose.yaml up --detach --wait')
    expect(await curl('curl https://my-app.piko.test')).toBe('hello')
    expect(pebble.orderCount()).toBe(orderCount)
  },
)

test.each([
  ['', 'would be lost'],
  ['--user 0', 'would be lost'],
  ['--tmpfs /work --workdir /work', 'would be lost'],
  ['--volume /var/lib/piko --workdir /var/lib/piko', 'would be lost'],
  [MOUNT, 'permission denied'],
  ['--user 0 --volume "$PWD:/work:ro" --workdir /work', 'read-only'],
  [`--user 0 --cap-drop ALL ${MOUNT}`, 'set their owner'],
])(
  'image: piko init with "docker run %s" fails, and shows the right command',
  async (flags, reason) => {
    const { sh } = createHome(0)
    const { stderr } = await sh(`docker run --rm ${flags} ${INIT}`).catch((error) => error)
    expect(stderr).toContain(reason)
    expect(stderr).toContain(
      `docker run --rm --user "$(id -u):$(id -g)" ${MOUNT} piko:latest init\n`,
    )
    expect(await sh('find . -type f')).toBe('')
  },
)

test("image: piko init prints the host's paths, wherever the directory is mounted", async () => {
  const { sh } = createHome(0)
  const printed = await sh(`docker run --rm --user 0 --volume "$PWD:/a b" ${INIT} --dir '/a b/c'`)
  expect(printed).toContain('--file c/compose.yaml')
})

test('compose: in the example, requests reach the service, and the state outlives the node', async () => {
  const compose = (line) =>
    dockerLater('compose', '--file=deploy/compose/docker-compose.yaml', ...line.split(' '))
  onTestFinished(() => compose('down --volumes --remove-orphans'))
  // Without keys, only an admin port on a loopback address takes writes.
  const server = 'server --state-dir /var/lib/piko --admin.bind-addr 127.0.0.1:8002'
  await compose(`run --detach --name compose-first piko ${server}`)
  await eventually(() =>
    dockerLater(...'exec compose-first piko token revoke --sub device'.split(' ')),
  )
  docker('rm', '--force', 'compose-first')
  await compose('up --detach --wait')
  await expectIpv4Only(8_000, 8_001)
  expect(await get(8_000, undefined, 'my-compose-service')).toBe('200')
  expect(await compose('exec -T piko piko token list')).toContain('sub:device')
})

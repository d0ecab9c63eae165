import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startShared } from '../support/runner/clean-up.ts'
import { eventually } from '../support/runner/eventually.ts'
import { Pebble } from '../support/tls/pebble.ts'
import { findCommand, SUDO_PIKO } from './commands.ts'
import { HOME, Host, makeNetwork, NODE_ADDRESS, USER } from './host.ts'

/** A normal user follows the README with unmodified sudo. Each test continues from the last. */

const DOMAIN = 'piko.example.com'
const INSTALL = findCommand('README.md', `${SUDO_PIKO} install server`)

let tarball: string
let pebble: Pebble
let stopPebble: () => Promise<void>

beforeAll(async () => {
  makeNetwork()
  const dir = mkdtempSync(join(tmpdir(), 'piko-pack-'))
  const pack = ['pack', '--silent', '--ignore-scripts', `--pack-destination=${dir}`]
  tarball = join(dir, String(execFileSync('npm', pack)).trim())
  stopPebble = await startShared(async () => {
    pebble = await Pebble.start({ httpPort: 80, tlsPort: 443 })
  })
})

afterAll(async () => stopPebble())

describe.each(['system', 'home'] as const)('with a %s Node', (location) => {
  let host: Host
  const run = async (script: string) => host.must(script, USER)
  const request = async () => run(`curl -sS https://my-app.${DOMAIN}`)

  /** Starts an HTTP service on a new Unix socket in /tmp. */
  const startApp = async () =>
    host.must(`rm -f /tmp/app.sock
      systemd-run --property=UMask=0 /usr/local/lib/piko/node --eval \\
        'http.createServer((_, response) => response.end("hello")).listen("/tmp/app.sock")'`)

  beforeAll(async () => {
    host = await Host.create(location)
    host.installNode(location)
    host.copy(tarball, `${HOME}/piko.tgz`)
    host.save(`${HOME}/pebble.pem`, readFileSync(pebble.directoryCa, 'utf8'))
    const names = ['', 'my-app.', 'piko-doctor.'].map((name) => name + DOMAIN)
    host.save('/etc/hosts', `127.0.0.1 localhost ${location}\n${NODE_ADDRESS} ${names.join(' ')}\n`)
    host.save('/usr/local/share/ca-certificates/pebble.crt', pebble.rootPem)
    await host.boot()
    await host.must('update-ca-certificates')
    await run(`${location === 'system' ? 'sudo' : ''} npm install --global --offline ./piko.tgz`)
  })

  afterAll(async () => host.powerOff())

  test("the README's two commands start a node, and the commands that piko init prints work", async () => {
    const ca = `--acme.directory ${pebble.directory} --acme.root-cas pebble.pem`
    const printed = await run(`${findCommand('README.md', 'piko init')} ${ca}`)
    expect(await run(INSTALL)).toContain('It is ready')
    const [install, login, doctor, token] = printed.match(/(?<=^ {4})\S.*/gm)
    expect(await run(`${install} --dry-run`)).toContain('No flags were changed')
    await run(`${login}; ${token}; piko rule set my-app --endpoint my-app --allow public`)
    await eventually(async () => expect(await run(doctor)).toContain('No problems found.'))
  })

  test('the service can read the boot ID, and its state is private', async () => {
    const pid = '$(systemctl show --value -p MainPID piko-server)'
    await host.must(`nsenter -m -t ${pid} cat /proc/sys/kernel/random/boot_id`)
    expect(await run('sudo find piko/state ! -type s -perm /066')).toBe('')
  })

  test('an agent reaches a Unix socket in /tmp, also after the socket is recreated', async () => {
    await startApp()
    await run(`${SUDO_PIKO} install agent http my-app unix:/tmp/app.sock \\
      --connect.url https://${DOMAIN} --connect.token-file agent.token`)
    await expect.poll(request).toBe('hello')
    await host.must(`systemctl stop 'run-*.service'`)
    await startApp()
    await expect.poll(request).toBe('hello')
  })

  test("the services start at boot and can be removed without the user's Node", async () => {
    await run('rm -rf .nvm')
    await host.powerOff()
    await host.boot()
    await startApp()
    await expect.poll(request).toBe('hello')
    await run(`${SUDO_PIKO} uninstall agent; sudo piko uninstall server`)
  })
})

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { relabelBundle } from '../support/piko/releases.ts'
import { RunningProgram } from '../support/piko/running-program.ts'
import { TestCa } from '../support/tls/certificates.ts'
import { reservePort } from '../../benchmarks/free-ports.ts'
import { Host } from '../systemd/host.ts'
import { storedBy } from './stored-state.ts'

// Runs a release's updater in a container with systemd, and copies the files that it writes to
// test/state-formats. The README there has the command.
const program = process.env['PIKO_PROGRAM'] ?? ''
assert(program !== '', 'PIKO_PROGRAM must name the built program of a release')

const scratch = mkdtempSync(join(tmpdir(), 'piko-store-'))
const ca = new TestCa()

test('the release rolls a device back, updates it, and refuses the next update', async () => {
  const version = /\d+\.\d+\.\d+/.exec(piko(program, '--version'))[0]
  const folder = join(storedBy(version), 'device')
  assert(mkdirSync(folder, { recursive: true }), 'stored files are never replaced')
  for (const key of ['old', 'new'])
    piko(program, `key generate ${key}.pem --public-key-file=${key}.pub`)
  const port = await reservePort()
  const host = await installAndRollBack(port)
  let node = await serveSigned(program, port, '--pin-keys=new.pub')
  for (const name of ['piko.sig', 'rollback.sig', 'old.pub'])
    cpSync(join(scratch, name), join(folder, name))

  await host.must('systemctl start piko-update@pump')
  expect(await host.must('piko --version')).toContain(version)

  // The device has retired the key that signs this build.
  await node.stop()
  node = await serveSigned(relabel('999.0.0'), port)
  await host.run('systemctl start piko-update@pump')
  await node.stop()
  await host.run('systemctl start piko-update@pump')
  expect(JSON.parse(host.read('/var/lib/piko-update-pump/status.json'))).toMatchObject({
    failure: { reason: 'signature' },
    check_error: expect.any(String),
  })

  const paths = await host.must(`echo /etc/machine-id; find /etc -type f -path '*piko-*'
    ls /usr/local/lib/piko/*/{updates,previous/*}.json /var/lib/piko-update-pump/status.json`)
  for (const path of paths.split('\n')) cpSync(join(host.root, path), join(folder, path))
})

/** Returns a device that has updated to a build, and returned from it by a rollback statement. */
async function installAndRollBack(port: number): Promise<Host> {
  // An updater keeps the previous program only if its version is above 0.6.0.
  const [good, bad] = ['0.9.0', '0.9.1'].map(relabel)
  const node = await serveSigned(bad, port)
  const host = await installAgent(good, port)
  const update = async () => host.must('systemctl start piko-update@pump; piko --version')
  expect(await update()).toContain('0.9.1')
  const sign = `release sign-rollback --key-file=old.pem --from=${bad} --to=${good}`
  writeFileSync(join(scratch, 'rollback.sig'), piko(program, sign))
  piko(program, `release publish rollback.sig ${node.url}`)
  expect(await update()).toContain('0.9.0')
  await node.stop()
  return host
}

/** Returns the path of the release's program under another version. */
function relabel(version: string): string {
  const path = join(scratch, `${version}.cjs`)
  writeFileSync(path, relabelBundle(version, program))
  return path
}

/** Starts a node that offers its own build to every device, signed with the old key. */
async function serveSigned(build: string, port: number, signFlags = '') {
  const { cert, key } = ca.issue({ names: ['IP:127.0.0.1'] })
  const node = new RunningProgram([
    build,
    ...'server --dev --downloads.enabled --shutdown.delay=0'.split(' '),
    ...['proxy', 'admin', 'cluster.gossip'].map((name) => `--${name}.bind-addr=127.0.0.1:0`),
    `--upstream.bind-addr=127.0.0.1:${port}`,
    `--upstream.public-url=https://127.0.0.1:${port}`,
    `--upstream.tls.cert=${cert}`,
    `--upstream.tls.key=${key}`,
  ])
  const started = JSON.parse((await node.line(/"msg":"node started"/)).input)
  const url = `--server.url=http://127.0.0.1:${started['admin-port']}`
  const signature = piko(build, `release sign --key-file=old.pem ${signFlags}`)
  writeFileSync(join(scratch, 'piko.sig'), signature)
  piko(build, `release publish piko.sig ${url}`)
  piko(build, `rollout set canary --percent=100 ${url}`)
  return { url, stop: async () => node.stop('SIGTERM') }
}

/** Boots a device and installs a build, with the old key pinned. */
async function installAgent(build: string, port: number): Promise<Host> {
  const host = await Host.create('pump')
  host.copy(process.execPath, '/usr/bin/node')
  host.copy(ca.cert, '/etc/piko-ca.pem')
  host.copy(join(scratch, 'old.pub'), '/etc/old.pub')
  host.copy(build, '/opt/piko')
  host.save('/etc/machine-id', `${'0123456789abcdef'.repeat(2)}\n`)
  onTestFinished(async () => host.powerOff())
  await host.boot()
  await host.must(`chmod 755 /opt/piko; chmod 644 /etc/piko-ca.pem
    /opt/piko install agent http pump 8080 --connect.url=https://127.0.0.1:${port} \
      --connect.tls.root-cas=/etc/piko-ca.pem \
      --update-key=/etc/old.pub --update-group=canary --update-interval=12h
    systemctl stop piko-update@pump.timer`)
  return host
}

function piko(build: string, line: string): string {
  const args = [build, ...line.trim().split(' ')]
  return execFileSync(process.execPath, args, { cwd: scratch, encoding: 'utf8' })
}

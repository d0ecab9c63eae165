import { afterAll, beforeAll, expect, test } from 'vitest'
import { releases } from '../releases/releases.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { eventually } from '../support/runner/eventually.ts'
import { Host, makeNetwork } from './host.ts'
import { bundleCommit } from './programs.ts'

/** This build and the last release without /usr/local/libexec manage each other's services. */

let host: Host

/** Runs a build with a Node that is not the system's, so that the installer copies it. */
const piko = async (build: string, line: string) =>
  host.must(`umask 077; /opt/node /opt/${build} ${line}`)
const installAgent = async (build: string, endpoint: string) =>
  piko(
    build,
    `install agent http ${endpoint} 8002 --connect.url http://127.0.0.1:8001 \
      --join-key-file join.key --update-key /opt/update.pub`,
  )
const getRunningNode = async () =>
  host.must('readlink /proc/$(systemctl show --value -p MainPID piko-agent@app)/exe')

beforeAll(async () => {
  makeNetwork()
  host = await Host.create('layout', 60)
  host.copy(process.execPath, '/opt/node')
  host.copy(BUNDLE, '/opt/current')
  const { commit } = releases().find(({ version }) => version === '0.6.0')
  host.copy(bundleCommit(commit), '/opt/0.6.0')
  host.copy(bundleCommit(releases().at(-1).commit), '/opt/latest')
  await host.boot()
  await piko('current', 'key generate update.pem --public-key-file /opt/update.pub')
  await piko('current', 'key generate signing.pem --public-key-file /opt/public.pem')
  await host.must(`systemd-run /opt/node /opt/current server --dev --state-dir /opt/state \
    --upstream.auth.ecdsa-public-key-file /opt/public.pem`)
  await eventually(async () => piko('current', 'join-key create --names app > join.key'))
}, 600_000)

afterAll(async () => host.powerOff())

test.each([
  ['current', 'latest', '/usr/local/libexec/piko'],
  ['0.6.0', 'current', '/usr/local/lib/piko'],
])('a service that %s installed is managed by %s, and stays in %s', async (first, second, dir) => {
  await host.must('rm -rf /usr/local/{bin,lib,libexec}/piko')
  await installAgent(first, 'app')
  expect(await getRunningNode()).toBe(`${dir}/piko-agent@app.a/node`)
  await installAgent(second, 'app')
  expect(await getRunningNode()).toBe(`${dir}/piko-agent@app.b/node`)
  expect(await installAgent(second, 'app--two')).toMatch(/Kept: +listener app\n/)
  expect(await getRunningNode()).toBe(`${dir}/piko-agent@app.a/node`)
  await piko(second, 'uninstall agent')
  expect(await host.must(`find /etc /usr/local -name 'piko-agent@*'`)).toBe('')
})

test('uninstalling the last service removes the copy of Node and the command', async () => {
  await host.must('rm -rf /usr/local/{bin,lib,libexec}/piko')
  await installAgent('current', 'app')
  // The updater's sandbox can write behind the symlink.
  await host.must(`mkdir /etc/systemd/system/piko-update@app.service.d; cd "$_"
    printf '[Service]\\nExecStart=\\nExecStart=touch /usr/local/lib/piko/piko\\n' > write.conf
    systemctl daemon-reload; systemctl start piko-update@app`)
  expect(await host.must('piko uninstall agent')).toContain("Removed Piko's copy of Node.js")
  expect(await host.must(`find /usr/local -type f -path '*piko*'`)).toBe('')
})

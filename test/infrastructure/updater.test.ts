import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { get } from 'node:https'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { UPDATE_STATUS_VARIABLE } from '#core/protocol/updates.ts'
import { InstallHost, whyNoInstallHost } from '../support/piko/install-host.ts'
import { relabelBundle } from '../support/piko/releases.ts'
import { RunningProgram } from '../support/piko/running-program.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { TestCa } from '../support/tls/certificates.ts'

/** A device with version 8.0.0, and a node that rolls out 9.0.0. */

skipTestsIf(whyNoInstallHost())

const ca = new TestCa()
const PIN = /version:"[\d.]+",sha512:\{x64:"[^"]+",arm64:"[^"]+"\}/
const UNIT = '/etc/systemd/system/piko-agent@app.service'
const SLOT = `$(dirname $(sed -n 's/^ExecStart=\\([^ ]*\\).*/\\1/p' ${UNIT}))`

function pinNode(bundle: string, version: string, sha512: string): string {
  return bundle.replace(PIN, `version:"${version}",sha512:{x64:"${sha512}",arm64:"${sha512}"}`)
}

async function listen(listener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${server.address().port}`
}

/** Starts a node whose build pins a newer Node.js, in `archive`. */
async function startNode() {
  const dir = makeStateDir()
  const script = `mkdir -p package/bin; echo '#!/bin/sh
    exec /usr/bin/node "$@" # patched' > package/bin/node; tar -cz package`
  const archive = execFileSync('sh', ['-ec', script], { cwd: dir })
  const sha512 = hash('sha512', archive, 'base64')
  const bundle = join(dir, 'piko.cjs')
  writeFileSync(bundle, pinNode(relabelBundle('9.0.0'), '99.0.0', sha512))
  const { cert, key } = ca.issue({ names: ['IP:127.0.0.1'] })
  const start = (line) => new RunningProgram([bundle, ...line.split(/\s+/)])
  const binds = ['proxy', 'upstream', 'admin', 'cluster.gossip'].map(
    (name) => `--${name}.bind-addr=127.0.0.1:0`,
  )
  const node = start(`server ${binds.join(' ')} --state-dir ${dir}/state --downloads.enabled
    --upstream.public-url https://127.0.0.1 --upstream.tls.cert ${cert} --upstream.tls.key ${key}`)
  const ports = JSON.parse((await node.line(/.*"node started".*/))[0])
  const piko = async (line) => {
    const { code, stdout, stderr } = await start(line).ended
    expect({ code, stderr }).toMatchObject({ code: 0 })
    return stdout
  }
  const admin = async (line) => piko(`${line} --server.url http://127.0.0.1:${ports['admin-port']}`)
  await piko(`key generate ${dir}/key.pem --public-key-file ${dir}/key.pub`)
  writeFileSync(`${dir}/piko.sig`, await piko(`release sign --key-file ${dir}/key.pem`))
  await admin(`release publish ${dir}/piko.sig`)
  await admin('rollout set default --percent 100')
  const publicKey = readFileSync(`${dir}/key.pub`)
  return { url: `https://127.0.0.1:${ports['upstream-port']}`, archive, publicKey, admin }
}

/** Installs an agent behind a proxy that is also its npm registry. `intercept` can respond. */
async function startDevice({ hasOwnNode = false, hasBusyBox = false } = {}) {
  const [node, host] = await Promise.all([startNode(), InstallHost.start()])
  const proxy = { intercept: async (_path, _response) => false }
  const url = await listen(async ({ url: path }, response) => {
    if (await proxy.intercept(path, response)) return
    if (path.includes('.tgz')) response.end(node.archive)
    else
      get(node.url + path, { ca: ca.pem }, (reply) =>
        reply.pipe(response.writeHead(reply.statusCode)),
      ).on('error', () => response.destroy())
  })
  if (hasBusyBox) await host.useBusyBox()
  host.save('piko.cjs', pinNode(relabelBundle('8.0.0'), process.versions.node, 'unused'))
  host.save('key.pub', node.publicKey)
  host.save('ca.pem', ca.pem)
  const program = hasOwnNode ? `PIKO_NODE_MIRROR=${url} ./node` : 'node'
  const install = async (allow) =>
    host.must(`${program} piko.cjs install agent network app --allow ${allow} \
      --connect.url ${url} --update-key key.pub`)
  await install('db:1,other:1')
  return {
    host,
    proxy,
    install,
    admin: node.admin,
    update: async () => host.run('piko upgrade --automatic'),
    /** Runs the installed program as its service would. */
    startAgent: () =>
      void host.run(`${UPDATE_STATUS_VARIABLE}=/var/lib/piko-update-app/status.json ${SLOT}/piko \
        agent http app 1 --connect.url ${node.url} --connect.tls.root-cas ca.pem`),
    expectRollout: async (pattern) =>
      eventually(async () => expect(await node.admin('rollout get default')).toMatch(pattern)),
  }
}

test('a device with BusyBox installs and updates', async () => {
  const { host, update } = await startDevice({ hasBusyBox: true })
  expect(await update()).toMatchObject({ code: 0 })
  expect(await host.must(`piko version; ${SLOT}/previous/piko version`)).toMatch(/9\.0\.0[^]*8\.0/)
})

test.each(['.cjs', '.tgz'])('an allowlist changes during the download of a %s', async (suffix) => {
  const { host, proxy, install, update } = await startDevice({ hasOwnNode: true })
  const download = new EventEmitter()
  proxy.intercept = async (path, response) => {
    if (path.includes(suffix) && download.emit('start', response)) await once(download, 'resume')
    return false
  }
  const updates = Promise.all([update(), update()])
  const [heldResponse] = await once(download, 'start')
  expect(await install('db:1')).toContain('access to other:1')
  // A change that waited for the lock would also succeed, once the download had timed out.
  expect(heldResponse.closed).toBe(false)
  download.emit('resume')
  const output = (await updates).map((result) => `${result.code} ${result.output}`).join('')
  expect(output).toMatch(/Upgraded to 9\.0\.0/)
  expect(output).not.toMatch(/^1 /m)
  const unit = await host.must(`cat ${UNIT}`)
  expect([unit.includes('db:1'), unit.includes('other:1')]).toEqual([true, false])
})

test('a failed Node.js update is reported, and retried through a redirect', async () => {
  const device = await startDevice({ hasOwnNode: true })
  const { host, proxy, update } = device
  const answerMirror = (status, headers) => {
    proxy.intercept = async (path, response) =>
      path.endsWith('.tgz') && response.writeHead(status, headers).end()
  }
  answerMirror(200)
  expect((await update()).output).toContain('Upgraded to 9.0.0')
  device.startAgent()
  await device.expectRollout(/degraded \(1 failed\)[^]*checksum: Node\.js was not upgraded/)
  await device.admin('rollout retry default')
  await device.expectRollout(/active[^]*1 pending/)
  const restartCount = host.countRestarts()
  expect(await update()).toMatchObject({ code: 1 })
  expect(host.countRestarts()).toBe(restartCount)

  answerMirror(302, { location: '/storage/node.tgz?signature=a%20b' })
  expect(await update()).toMatchObject({ code: 0 })
  await device.expectRollout(/state: +complete/)
  expect(await host.must(`cat ${SLOT}/node; ${SLOT}/previous/piko version`)).toMatch(
    /patched[^]*8\.0\.0/,
  )
})

test('a read-only disk is reported, until it is writable again', async () => {
  const device = await startDevice()
  const remount = async (mode) =>
    device.host.must(`for path in /etc /usr/local /var/lib; do
      mount -o remount,bind,${mode} $path; done`)
  device.startAgent()
  await remount('ro')
  expect(await device.update()).toMatchObject({ code: 1 })
  await device.expectRollout(/1 failed[^]*read-only file system/i)
  await remount('rw')
  expect(await device.update()).toMatchObject({ code: 0 })
  await device.expectRollout(/0 failed/)
})

import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../support/admin/api-client.ts'
import { TestCa } from '../support/tls/certificates.ts'
import { startCliLogin } from '../support/auth/cli-login.ts'
import { eventually } from '../support/runner/eventually.ts'
import { startServer } from '../support/piko/piko.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'
import { Host } from '../systemd/host.ts'
import { MADE_UP, storedBy } from './stored-state.ts'

// Runs a release's `piko login` and `piko install` in a container with systemd, and copies the
// files that they write to test/state-formats. The README there has the command.
const program = process.env['PIKO_PROGRAM'] ?? ''
assert(program !== '', 'PIKO_PROGRAM must name the built program of a release')

test('the release saves logins and installs an agent', async () => {
  const host = await Host.create('device')
  host.copy(process.execPath, '/usr/bin/node')
  host.copy(program, '/usr/bin/piko')
  onTestFinished(async () => host.powerOff())
  await host.boot()
  const folder = storedBy(/\d+\.\d+\.\d+/.exec(await host.must('piko --version'))[0])
  assert(mkdirSync(join(folder, 'host'), { recursive: true }), 'stored files are never replaced')
  await logInWithProvider(host)
  await logInWithTokens(host)
  await installAgent(host)
  const paths = await host.must(`find /etc -type f -path '*piko-agent*'`)
  expect(paths).toContain('listeners.json')
  for (const path of paths.split('\n')) cpSync(join(host.root, path), join(folder, 'host', path))
  const contexts = await host.must('realpath .config/piko/contexts.json')
  cpSync(join(host.root, contexts), join(folder, 'config/piko/contexts.json'))
})

async function logInWithProvider(host: Host): Promise<void> {
  const { provider, url } = await startCliLogin({ clientSecret: MADE_UP.clientSecret })
  host.save('/srv/browser', 'printf %s "$1" > /srv/link')
  const login = host.must(`BROWSER='/bin/sh /srv/browser' piko login ${url} --context sso`)
  const readLink = () => readFileSync(join(host.root, 'srv/link'), 'utf8')
  await eventually(() => assert.match(readLink(), /^http/))
  await fetch(await provider.logIn(readLink(), 'alice'))
  await login
}

/** Saves an admin login with mutual TLS and a tenant's endpoint login in one context. */
async function logInWithTokens(host: Host): Promise<void> {
  const [ca, key] = [new TestCa(), makeSigningKey('HS256')]
  const files = ca.issue()
  const auth = { hmac_secret_key: key.verifier }
  const settings = {
    admin: { auth, tls: { ...files, client_cas: ca.cert } },
    upstream: { tenants: [{ id: 'acme', auth }] },
  }
  const { admin, upstream } = (await startServer([], JSON.stringify(settings))).addresses
  for (const [name, path] of Object.entries({ ...files, ca: ca.cert })) {
    host.copy(path, `/srv/${name}.pem`)
  }
  host.save('/srv/admin.token', await signToken(key, { piko: { admin: 'write' } }))
  host.save('/srv/acme.token', await signToken(key, { piko: { endpoints: ['shop'] } }))
  await host.must(`cd /srv
    piko login https://127.0.0.1:${admin.port} --context production --token-file admin.token \
      --tls.root-cas ca.pem --tls.cert cert.pem --tls.key key.pem --tls.server-name localhost
    piko login http://127.0.0.1:${upstream.port} --context production --token-file acme.token \
      --tenant-id acme`)
}

/** Installs one agent with three listeners. A network listener has no address. */
async function installAgent(host: Host): Promise<void> {
  const auth = `--upstream.auth.hmac-secret-key=${MADE_UP.upstreamKey}`
  const node = await startServer([auth, `--state-dir=${makeStateDir()}`])
  const { key } = await new ApiClient(node).get('createJoinKey', { body: { names: 'pump' } })
  const url = `--connect.url=http://127.0.0.1:${node.addresses.upstream.port}`
  for (const listener of [
    `http pump 8080 --timeout=7s --labels=site=north --password='${MADE_UP.passphrase}'`,
    'tcp pump--ssh 22 --access-log.disable',
    'network pump--lan --allow=127.0.0.1:5432',
  ]) {
    await host.must(`PIKO_JOIN_KEY=${String(key)} piko install agent ${listener} ${url}`)
  }
}

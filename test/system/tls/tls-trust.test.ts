import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { startServer } from '../../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { TestCa } from '../../support/tls/certificates.ts'
import { TlsSetup } from '../../support/tls/tls-setup.ts'

/** Agents trust what the system trusts, as the Go Piko's do. */

const setup = new TlsSetup('TLS')
const otherSetup = new TlsSetup('TLS')

/** What an agent logs of its first attempt to connect. */
async function outcome(
  env: Record<string, string>,
  flags: readonly string[] = [],
  serverFlags = setup.serverFlags,
) {
  const node = await startServer(serverFlags)
  const url = `--connect.url=https://localhost:${node.addresses.upstream.port}`
  const args = [BUNDLE, 'agent', 'http', 'my-endpoint', '3000', url, ...flags]
  const agent = new RunningProgram(args, { SSL_CERT_FILE: '', SSL_CERT_DIR: '', ...env })
  const [, message] = await agent.line(/"msg":"((?:dis)?connected)"/)
  return message
}

test.each([
  ['SSL_CERT_FILE', { SSL_CERT_FILE: setup.authority.cert }],
  ['SSL_CERT_DIR', { SSL_CERT_DIR: dirname(setup.authority.cert) }],
  ['NODE_EXTRA_CA_CERTS', { NODE_EXTRA_CA_CERTS: setup.authority.cert }],
])('a CA from %s is trusted', async (_name, env) => {
  expect(await outcome(env as Record<string, string>)).toBe('connected')
})

test('a CA that is not in the system trust store is rejected', async () => {
  expect(await outcome({ SSL_CERT_FILE: otherSetup.authority.cert })).toBe('disconnected')
})

test('root_cas replaces the system trust store', async () => {
  const env = { SSL_CERT_FILE: setup.authority.cert }
  const flags = [`--connect.tls.root-cas=${otherSetup.authority.cert}`]
  expect(await outcome(env, flags)).toBe('disconnected')
})

test('an intermediate CA from SSL_CERT_FILE is trusted', async () => {
  const issuing = new TestCa('Issuing', undefined, { parent: setup.authority })
  const { cert, key } = issuing.issue()
  const serverFlags = [`--upstream.tls.cert=${cert}`, `--upstream.tls.key=${key}`]
  expect(await outcome({ SSL_CERT_FILE: issuing.cert }, [], serverFlags)).toBe('connected')
})

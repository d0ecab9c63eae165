import { expect, test, vi } from 'vitest'
import { TestAuthority } from '../support/certificates.ts'
import { PATIENCE_MS } from '../support/eventually.ts'
import { whyNoNamespaces } from '../support/network-namespaces.ts'
import { PEBBLE_FOLDER, PEBBLE_OBSTACLE } from '../support/pebble.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'
import { ReaderShell } from './reader-shell.ts'

/** `piko init` and all that it prints, on a machine of the test's own with ports 443 and 80. */

skipTestsIf(whyNoNamespaces() ?? PEBBLE_OBSTACLE)

const DOMAIN = 'piko.example.com'
const AS_A_READER = { timeout: PATIENCE_MS, interval: 500 }

/** A shell with an authority and the DNS records. `root.pem` signs the issued certificates. */
async function machine(directoryCa: TestAuthority): Promise<ReaderShell> {
  const shell = new ReaderShell()
  const { cert: certificate, key: privateKey } = directoryCa.issue()
  const addresses = { listenAddress: '127.0.0.1:14000', managementListenAddress: '127.0.0.1:15000' }
  const pebble = { ...addresses, certificate, privateKey, httpPort: 80, tlsPort: 443 }
  shell.save('pebble.json', JSON.stringify({ pebble: { ...pebble, keyAlgorithm: 'ecdsa' } }))
  shell.save('hosts', `127.0.0.1 localhost ${DOMAIN} my-app.${DOMAIN} piko-doctor.${DOMAIN}\n`)
  shell.save('index.html', 'hello\n')
  const others = '-doh= -http01= -https01= -tlsalpn01= -defaultIPv6='
  await shell.begin(`${PEBBLE_FOLDER}/pebble-challtestsrv -dnsserver=127.0.0.1:8053 ${others}`)
  const authority = `${PEBBLE_FOLDER}/pebble -config pebble.json -dnsserver 127.0.0.1:8053`
  await shell.begin(`PEBBLE_VA_NOSLEEP=1 ${authority}`)
  await shell.begin('python3 -m http.server 3000 --bind 127.0.0.1')
  const root = `curl -fsS --cacert ${directoryCa.cert} https://127.0.0.1:15000/roots/0 > root.pem`
  await until(shell, root, '')
  await until(shell, 'mount --bind hosts /etc/hosts', '')
  await shell.run('export CURL_CA_BUNDLE=$PWD/root.pem NODE_EXTRA_CA_CERTS=$PWD/root.pem')
  return shell
}

/** Repeats the command until it succeeds and prints this. */
async function until(shell: ReaderShell, command: string, wanted: string): Promise<string> {
  return vi.waitFor(async () => {
    const { code, output } = await shell.run(command)
    if (code === 0 && output.includes(wanted)) return output
    throw new Error(`$ ${command}\nexit code ${code}:\n${output}\n${shell.jobLogs()}`)
  }, AS_A_READER)
}

test('two commands give verified HTTPS that needs a token', { timeout: 300_000 }, async () => {
  const directoryCa = new TestAuthority()
  const shell = await machine(directoryCa)
  const pebble = `--acme.directory https://127.0.0.1:14000/dir --acme.root-cas ${directoryCa.cert}`
  const init = `piko init --domain ${DOMAIN} --email ops@example.com ${pebble}`
  const printed = await until(shell, init, `*.${DOMAIN}.`)
  const commands = Array.from(printed.matchAll(/^ {4}(\S.*)$/gm), ([, command = '']) => command)
  expect(commands).toHaveLength(7)
  const [server, doctor, agentToken, agent, clientToken, curl, open] = commands

  await shell.begin(server)
  expect(await until(shell, doctor, 'No problem was found.')).toMatch(/ok +dns +\*\.piko/)
  await until(shell, agentToken, '')
  await shell.begin(agent)
  await until(shell, clientToken, '')
  await until(shell, curl, 'hello')

  const stranger = `curl -sSL -o /dev/null -w '%{http_code} %{scheme}' http://my-app.${DOMAIN}`
  expect((await shell.run(stranger)).output).toBe('401 HTTPS')
  const list = 'piko status certificates --token-file piko/admin.token --output table'
  expect((await shell.run(list)).output).toMatch(/^my-app\.piko\.example\.com +valid /m)
  await until(shell, open, 'my-app')
  await until(shell, stranger, '200 HTTPS')
})

import { expect, test } from 'vitest'
import { TestAuthority } from '../support/certificates.ts'
import { whyNoNamespaces } from '../support/network-namespaces.ts'
import { PEBBLE_FOLDER, PEBBLE_OBSTACLE } from '../support/pebble.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'
import { ReaderShell } from './reader-shell.ts'

/** `piko init` and all that it prints, on a machine of the test's own with ports 443 and 80. */

skipTestsIf(whyNoNamespaces() ?? PEBBLE_OBSTACLE)

const DOMAIN = 'piko.example.com'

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
  await shell.until(root)
  await shell.until('mount --bind hosts /etc/hosts')
  await shell.run('export CURL_CA_BUNDLE=$PWD/root.pem NODE_EXTRA_CA_CERTS=$PWD/root.pem')
  return shell
}

test('two commands give verified HTTPS that needs a token', { timeout: 300_000 }, async () => {
  const directoryCa = new TestAuthority()
  const shell = await machine(directoryCa)
  const pebble = `--acme.directory https://127.0.0.1:14000/dir --acme.root-cas ${directoryCa.cert}`
  const init = `piko init --domain ${DOMAIN} --email ops@example.com ${pebble}`
  const printed = await shell.until(init, `*.${DOMAIN}.`)
  const commands = Array.from(printed.matchAll(/^ {4}(\S.*)$/gm), ([, command = '']) => command)
  expect(commands).toHaveLength(8)
  const [server, variable, doctor, agentToken, agent, clientToken, curl, open] = commands

  await shell.begin(server.replace('sudo piko install', 'piko'))
  await shell.until(variable)
  expect(await shell.until(doctor, 'No problem was found.')).toMatch(/ok +dns +\*\.piko/)
  await shell.until(agentToken)
  await shell.begin(agent)
  await shell.until(clientToken)
  await shell.until(curl, 'hello')

  const stranger = `curl -sSL -o /dev/null -w '%{http_code} %{scheme}' http://my-app.${DOMAIN}`
  expect((await shell.run(stranger)).output).toBe('401 HTTPS')
  const list = 'piko status certificates --output table'
  expect((await shell.run(list)).output).toMatch(/^my-app\.piko\.example\.com +valid /m)
  await shell.until(open, 'my-app')
  await shell.until(stranger, '200 HTTPS')
})

import { expect, test } from 'vitest'
import { TestCa } from '../support/tls/certificates.ts'
import { BIND_SKIP_REASON } from '../support/tls/name-server.ts'
import { whyNoSlowConnections } from '../support/network/network-namespaces.ts'
import { PEBBLE_FOLDER, PEBBLE_SKIP_REASON } from '../support/tls/pebble.ts'
import { repetitions } from '../support/runner/repetitions.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { ReaderShell } from './reader-shell.ts'

/**
 * `piko init --wildcard` and its records, on a network of the test's own:
 *
 *     Pebble ─▶ resolver .54 ─▶ root and example.com .53
 *                   └─────────▶ balancer .100 ─▶ nodes .1 .2 .3
 *
 * The nodes use the resolver .55, which caches a missing record for an hour.
 */

skipTestsIf(whyNoSlowConnections() ?? PEBBLE_SKIP_REASON ?? BIND_SKIP_REASON)

const DOMAIN = 'piko.example.com'
const ENDPOINTS = repetitions(10)
const at = (host: number) => `198.18.0.${host}`

const NAMED_CONF = `
  options {
    directory "."; pid-file none; session-keyfile none; dnssec-validation no; notify no;
    listen-on { ${at(53)}; ${at(54)}; ${at(55)}; }; listen-on-v6 { none; };
  };
  controls {};
  view parent {
    match-destinations { ${at(53)}; }; recursion no;
    zone "." { type primary; file "root.zone"; };
    zone example.com { type primary; file "example.zone"; };
  };
  view caching {
    match-destinations { ${at(55)}; }; allow-recursion { any; };
    zone "." { type hint; file "root.hint"; };
  };
  view resolver {
    allow-recursion { any; }; qname-minimization strict; max-ncache-ttl 1;
    zone "." { type hint; file "root.hint"; };
  };`

/** Starts with an empty zone. The result creates the records that `piko init` has printed. */
async function startDns(shell: ReaderShell, printed: string) {
  const records = printed.match(/^ {3}\S+\. +(A|CNAME|NS) .*$/gm)!.map((line) => line.trim())
  const head = '$TTL 1\n@ 3600 SOA ns.test. ops.test. 1 60 60 60 3600\n@ NS ns.test.\n'
  const server = `ns.test. 3600 A ${at(53)}\n`
  shell.save('root.hint', `. 3600 NS ns.test.\n${server}`)
  shell.save('root.zone', `${head}${server}example.com. NS ns.test.\n`)
  shell.save('example.zone', head)
  shell.save('complete.zone', `${head}${records.join('\n').replace(/<.*>/, at(100))}\n`)
  shell.save('named.conf', NAMED_CONF)
  shell.save('resolv.conf', `nameserver ${at(55)}\nsearch cluster.test\noptions ndots:5\n`)
  await shell.until('mount --bind resolv.conf /etc/resolv.conf')
  await shell.begin('/usr/sbin/named -4 -g -n 1 -c named.conf')
  await shell.run('named=$!')
  await shell.until('getent ahostsv4 ns.test', at(53))
  return async () => shell.until('cp complete.zone example.zone && kill -HUP $named')
}

/** Its certificates last 30 s. The result reads its log. */
async function startAuthority(shell: ReaderShell, directoryCa: TestCa) {
  const { cert: certificate, key: privateKey } = directoryCa.issue()
  const addresses = { listenAddress: '127.0.0.1:14000', managementListenAddress: '127.0.0.1:15000' }
  const issuing = { keyAlgorithm: 'ecdsa', profiles: { default: { validityPeriod: 30 } } }
  const pebble = { ...addresses, ...issuing, certificate, privateKey, httpPort: 80, tlsPort: 443 }
  shell.save('pebble.json', JSON.stringify({ pebble }))
  const program = `${PEBBLE_FOLDER}/pebble -config pebble.json -dnsserver ${at(54)}:53`
  const log = await shell.begin(`PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 ${program}`)
  const root = `--cacert ${directoryCa.cert} https://127.0.0.1:15000/roots/0`
  await shell.until(`curl -fsS ${root} > root.pem`)
  await shell.run('export CURL_CA_BUNDLE=$PWD/root.pem NODE_EXTRA_CA_CERTS=$PWD/root.pem')
  return log
}

/** Each connection and each datagram goes to the next of these nodes. */
async function balance(shell: ReaderShell, nodes: number[]): Promise<void> {
  const map = nodes.map((node, index) => `${index} : ${at(node)}`).join(', ')
  const rule = `ip daddr ${at(100)} dnat to numgen inc mod ${nodes.length} map { ${map} }`
  const chain = `chain out {\ntype nat hook output priority 0;\n${rule}\n}`
  shell.save('balancer.nft', `flush ruleset\ntable ip balancer {\n${chain}\n}\n`)
  await shell.until('nft -f balancer.nft')
}

/** The settings that differ between the machines. The third node has workers. */
function nodeCommand(node: number): string {
  const ports = { proxy: 443, upstream: 8001, admin: 8002, 'cluster.gossip': 8003, 'acme.dns': 53 }
  return [
    `piko server --config.path piko/server.yaml --state-dir state-${node}`,
    ...Object.entries(ports).map(([name, port]) => `--${name}.bind-addr ${at(node)}:${port}`),
    `--proxy.redirect-addr ${at(node)}:80 --workers ${node === 3 ? 2 : 1}`,
    node === 1 ? '' : `--cluster.join ${at(1)}`,
  ].join(' ')
}

test('a wildcard certificate is issued once its DNS records appear, renews after a node is killed, and covers new endpoints', async () => {
  const [shell, directoryCa] = [new ReaderShell(), new TestCa()]
  await shell.until(`for i in 1 2 3 53 54 55 100; do ip address add 198.18.0.$i dev lo; done`)
  const pebble = `--acme.directory https://127.0.0.1:14000/dir --acme.root-cas ${directoryCa.cert}`
  const init = `piko init --domain ${DOMAIN} --email ops@example.com --wildcard ${pebble}`
  const createRecords = await startDns(shell, await shell.until(init))
  const authorityLog = await startAuthority(shell, directoryCa)

  // The resolver has port 53 of one address, as systemd-resolved has.
  const refused = await shell.run('piko server --config.path piko/server.yaml')
  expect(refused.output).toMatch(/port 53 is already in use; .* set acme\.dns\.bind_addr to/)
  expect(refused.code).toBe(1)

  for (const node of [1, 2, 3]) {
    await balance(shell, [1, 2].slice(0, Math.max(1, node - 1)))
    await shell.begin(nodeCommand(node))
    await shell.run(`node${node}=$!`)
    await shell.until(`curl -fsS http://${at(node)}:8002/ready`)
  }
  await balance(shell, [1, 2, 3])
  const asAdmin = `--server.url http://${at(2)}:8002 --token-file piko/admin.token`
  const list = `sleep 1; piko certificate list ${asAdmin} --output json`
  // After three failures, the next regular attempt is later than this test's timeout.
  await shell.until(`${list} | grep -c '"failures": 3'`, '2')
  const doctor = await shell.run(`piko server doctor ${asAdmin}`)
  const reasons = doctor.output.replaceAll(/\s+/g, ' ')
  expect(reasons).toContain(`find no A or AAAA record for ${DOMAIN}`)
  expect(reasons).toContain(`find no NS record for _acme-challenge.${DOMAIN}`)
  await createRecords()
  await shell.until(`${list} | grep -c '"state": "valid"'`, '2')
  expect((await shell.run(`getent ahostsv4 ${DOMAIN}`)).code).toBe(2)
  await shell.run(`echo nameserver ${at(54)} > resolv.conf`)

  const serial = `curl -sS -o /dev/null -w '%{certs}' https://any.${DOMAIN} | grep -m1 ^Serial`
  await shell.until(serial)
  const { output: findings } = await shell.run(`piko server doctor ${asAdmin}`)
  expect(findings).toMatch(/^ok +delegation +_acme-challenge\.piko\.example\.com /m)

  await shell.run('kill -KILL $node1')
  await balance(shell, [2, 3])
  const first = await shell.until(serial)
  await shell.until(`${serial} | grep -v '${first.trim()}'`)

  const ids = Array.from({ length: ENDPOINTS }, (_, i) => `app-${i}`)
  const listeners = ids.map((id) => ({ endpoint_id: id, addr: '127.0.0.1:3000' }))
  shell.save('agent.yaml', JSON.stringify({ listeners }))
  shell.save('index.html', 'hello\n')
  await shell.begin('python3 -m http.server 3000 --bind 127.0.0.1')
  const grants = `--sub me --listen 'app-*' --connect 'app-*'`
  await shell.until(`piko token create --key-file piko/signing.pem ${grants} > token`)
  // One tunnel without TLS for each listener is the cheapest.
  const connect = `--connect.url http://${at(2)}:8001 --connect.tunnels 1`
  await shell.begin(
    `piko agent start --config.path agent.yaml --connect.token-file token ${connect}`,
  )
  const urls = `https://app-[0-${ENDPOINTS - 1}].${DOMAIN}`
  const visits = `-H "Authorization: Bearer $(cat token)" '${urls}'`
  await shell.until(`curl -fsS --fail-early ${visits} | grep -c hello`, String(ENDPOINTS))

  const listed = await shell.until(`piko certificate list ${asAdmin} --output json`)
  expect(JSON.parse(listed).map(({ name }) => name)).toEqual([`*.${DOMAIN}`, DOMAIN])
  expect(authorityLog()).toContain(DOMAIN)
  expect(authorityLog()).not.toMatch(/app-\d+\.piko/)
}, 300_000)

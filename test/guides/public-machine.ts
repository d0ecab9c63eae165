import { TestCa } from '../support/tls/certificates.ts'
import { PEBBLE_FOLDER } from '../support/tls/pebble.ts'
import { ReaderShell } from './reader-shell.ts'

export const DOMAIN = 'piko.example.com'

/**
 * A shell at 10.0.0.1 with an authority, the DNS records and a service at port 3000. `pebble` are
 * the flags that lead `piko init` to that authority, and `root.pem` signs what it issues. Further
 * machines can join the bridge `lan`. `$pebble_pid` is the CA's process ID.
 */
export async function publicMachine(): Promise<{ shell: ReaderShell; pebble: string }> {
  const [shell, directoryCa] = [new ReaderShell(), new TestCa()]
  await shell.until('ip link add lan up type bridge && ip address add 10.0.0.1/24 dev lan')
  const names = ['IP:10.0.0.1', 'IP:127.0.0.1']
  const { cert: certificate, key: privateKey } = directoryCa.issue({ names })
  const addresses = { listenAddress: '10.0.0.1:14000', managementListenAddress: '127.0.0.1:15000' }
  const pebble = { ...addresses, certificate, privateKey, httpPort: 80, tlsPort: 443 }
  shell.save('pebble.json', JSON.stringify({ pebble: { ...pebble, keyAlgorithm: 'ecdsa' } }))
  shell.save('hosts', `127.0.0.1 localhost ${DOMAIN} my-app.${DOMAIN} piko-doctor.${DOMAIN}\n`)
  shell.save('index.html', 'hello\n')
  const others = '-doh= -http01= -https01= -tlsalpn01= -defaultIPv6='
  await shell.begin(`${PEBBLE_FOLDER}/pebble-challtestsrv -dnsserver=127.0.0.1:8053 ${others}`)
  const authority = `${PEBBLE_FOLDER}/pebble -config pebble.json -dnsserver 127.0.0.1:8053`
  await shell.begin(`PEBBLE_VA_NOSLEEP=1 ${authority}`)
  await shell.run('pebble_pid=$!')
  await shell.begin('python3 -m http.server 3000 --bind 127.0.0.1')
  const root = `curl -fsS --cacert ${directoryCa.cert} https://127.0.0.1:15000/roots/0 > root.pem`
  await shell.until(root)
  await shell.until('mount --bind hosts /etc/hosts')
  await shell.run('export CURL_CA_BUNDLE=$PWD/root.pem NODE_EXTRA_CA_CERTS=$PWD/root.pem')
  const flags = `--acme.directory https://10.0.0.1:14000/dir --acme.root-cas ${directoryCa.cert}`
  return { shell, pebble: flags }
}

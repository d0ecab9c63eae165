import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { TestCa } from '../support/tls/certificates.ts'
import { startNginx, whyNoProgram } from '../support/servers/other-proxies.ts'
import { ENDPOINT, startNetworkAgent, startServer } from '../support/piko/piko.ts'
import { atNode, runPiko } from '../support/piko/run-piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoProgram('nginx'))

/** nginx with a certificate for each name. Its first server also gets the names that none has. */
async function startVirtualHosts(authority, names) {
  const serverOf = (name) => {
    const { cert, key } = authority.issue({ names: [`DNS:${name}`] })
    return `server_name ${name}; ssl_certificate ${cert}; ssl_certificate_key ${key};
      location = /old { return 302 /new; }
      location / { return 200 "${name} $ssl_server_name $host $connection"; }`
  }
  const [first, ...others] = names.map(serverOf)
  return startNginx('ssl', [first], ...others.map((lines) => [lines]))
}

test('curl reaches nginx HTTPS virtual hosts as network services, and a certificate name mismatch is reported', async () => {
  const authority = new TestCa()
  const nginx = await startVirtualHosts(authority, ['wiki.corp.test', 'api.corp.test'])
  const node = await startServer()
  const target = `127.0.0.1:${nginx.port}`
  await startNetworkAgent(node.addresses.upstream, [target])
  const piko = async (line) => (await runPiko(`${line} ${atNode(node)}`)).stdout
  const https = `--via ${ENDPOINT} --target ${target} --protocol https --root-cas ${authority.cert}`
  for (const id of ['wiki', 'api', 'shop']) {
    expect(await piko(`service create ${id} ${https} --server-name ${id}.corp.test`)).toContain(id)
  }
  const curl = async (id, path = '/', ...flags) => {
    const url = `http://127.0.0.1:${node.addresses.proxy.port}${path}`
    const args = ['-s', '--noproxy', '*', `-HHost: ${id}.piko.test`, ...flags, url]
    return (await promisify(execFile)('curl', args)).stdout
  }

  await expect
    .poll(async () => piko('service list --output table'))
    .toMatch(/api +.*online[^]*shop +.*offline .*is for DNS:wiki.corp.test, not for shop.corp.test/)
  for (const id of ['wiki', 'api']) {
    const response = await curl(id)
    expect(response.split(' ', 3)).toEqual(Array(3).fill(`${id}.corp.test`))
    // The number of nginx's connection is the same for the next client.
    expect(await curl(id)).toBe(response)
  }
  expect(await curl('api', '/old', '-i')).toMatch(/^location: http:\/\/api.piko.test\/new\r$/im)
  expect(await curl('shop', '/', '-i')).toMatch(/^HTTP\/1.1 502 /)
})

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { InstallHost, whyNoInstallHost } from '../support/piko/install-host.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** `piko install` on machines that are not as it expects. */

skipTestsIf(whyNoInstallHost())

async function startHost() {
  const host = await InstallHost.start()
  host.save('piko.cjs', readFileSync(BUNDLE))
  return host
}

/** Takes one port for TCP and UDP on 127.0.0.53, so that no wildcard address can bind it either. */
async function takePort(): Promise<number> {
  const [tcp, udp] = [createServer(), createSocket('udp4')]
  onTestFinished(() => void [tcp.close(), udp.close()])
  await once(tcp.listen(0, '127.0.0.53'), 'listening')
  const { port } = tcp.address()
  await once(udp.bind(port, '127.0.0.53'), 'listening')
  return port
}

test('a reinstall restores a deleted piko command', async () => {
  const host = await startHost()
  const install = './node piko.cjs install agent http app 3000'
  expect(await host.must(`${install}; rm /usr/local/bin/piko; ${install}; piko version`)).toMatch(
    /^piko \d/m,
  )
})

test('a node is not stopped for an address that it could not bind', async () => {
  const host = await startHost()
  const tcp = createServer().listen(0, '127.0.0.53')
  const udp = createSocket('udp4').bind(0, '127.0.0.53')
  onTestFinished(() => void [tcp.close(), udp.close()])
  await Promise.all([once(tcp, 'listening'), once(udp, 'listening')])
  const [tcpPort, udpPort] = [tcp.address().port, udp.address().port]
  const install = `node piko.cjs install server --config.path piko/server.yaml \
    --proxy.bind-addr :0 --proxy.redirect-addr :0 --upstream.bind-addr 127.0.0.1:0 \
    --admin.bind-addr 127.0.0.1:0 --cluster.gossip.bind-addr 127.0.0.1:0`
  await host.must(`node piko.cjs init --domain piko.test --email ops@piko.test; ${install}`)
  for (const [flags, reason] of [
    [`--acme.dns.bind-addr :${tcpPort}`, `acme.dns port: listen on :${tcpPort}`],
    [`--acme.dns.bind-addr :${udpPort}`, `port ${udpPort} is already in use`],
    ['--acme.dns.bind-addr 192.0.2.1:53', 'not assigned to this machine'],
    [`--admin.bind-addr 127.0.0.53:${tcpPort}`, 'admin port'],
    [`--cluster.gossip.bind-addr 127.0.0.53:${udpPort}`, 'gossip port'],
    [`--cluster.join 127.0.0.1:1 --proxy.bind-addr :${tcpPort}`, 'proxy port'],
  ]) {
    const result = await host.run(`${install} ${flags}`)
    expect(result).toEqual({ code: 1, output: expect.stringContaining(reason) })
  }
  expect(host.countRestarts()).toBe(1)
  // Another address of a taken port is free. Concurrent tests may use that port on 127.0.0.1.
  await host.must(`${install} --acme.dns.bind-addr 127.53.0.1:${await eventually(takePort)}`)
})

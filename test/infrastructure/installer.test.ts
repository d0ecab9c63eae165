import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '#benchmarks/free-ports.ts'
import { InstallHost, whyNoInstallHost } from '../support/piko/install-host.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** `piko install` on machines that are not as it expects. */

skipTestsIf(whyNoInstallHost())

async function startHost() {
  const host = await InstallHost.start()
  host.save('piko.cjs', readFileSync(BUNDLE))
  return host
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
  // Each port is taken for one protocol only, and no concurrent test uses it on another address.
  const { tcpPort, udpPort } = await freePorts('tcpPort', 'udpPort')
  const tcp = createServer().listen(tcpPort, '127.0.0.53')
  const udp = createSocket('udp4').bind(udpPort, '127.0.0.53')
  onTestFinished(() => void [tcp.close(), udp.close()])
  await Promise.all([once(tcp, 'listening'), once(udp, 'listening')])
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
  // Another address of a taken port is free.
  await host.must(`${install} --acme.dns.bind-addr 127.0.0.1:${tcpPort}`)
})

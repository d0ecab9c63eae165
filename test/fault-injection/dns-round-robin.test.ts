import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { freeAddress, startMember } from '../support/piko/cluster.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { ENDPOINT } from '../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'

const ADDRESSES = ['127.0.0.2', '127.0.0.3', '127.0.0.4']

/** Returns a command prefix under which `piko.test` resolves to all ADDRESSES. */
function withHostsFile() {
  const file = join(mkdtempSync(join(tmpdir(), 'hosts-')), 'hosts')
  writeFileSync(file, ADDRESSES.map((address) => `${address} piko.test\n`).join(''))
  const script = 'mount --bind "$0" /etc/hosts && RESOLV_MULTI=on exec "$@"'
  return ['unshare', '--mount', 'sh', '-c', script, file]
}

test.skipIf(whyNoNamespaces() !== undefined)(
  'with three addresses, no load balancer and one tunnel, a rolling restart fails no request',
  async () => {
    const service = await HttpService.start((_request, response) => void response.end('here'))
    onTestFinished(async () => service.close())
    const { port } = await freeAddress()
    // Clients use a fourth node, so that only the agent's choice of address is under test.
    const entry = await startMember('entry')
    const startNode = async (id, address) =>
      startMember(id, [
        `--cluster.join=${formatHostPort(entry.addresses.gossip)}`,
        '--upstream.bind-addr',
        `${address}:${port}`,
        '--grace-period',
        '60s',
      ])
    const nodes = await Promise.all(ADDRESSES.map(async (address) => startNode(address, address)))
    const flags = [`--connect.url=http://piko.test:${port}`, '--connect.tunnels=1']
    const args = [BUNDLE, 'agent', 'http', ENDPOINT, String(service.port), ...flags]
    await new RunningProgram(args, { no_proxy: '*' }, withHostsFile()).line(/"connected"/)
    const post = async () => (await send(entry.addresses.proxy, { method: 'POST' }, 'x')).status
    await expect.poll(post).toBe(200)

    const statuses = new Set()
    const done = new AbortController()
    const load = (async () => {
      while (!done.signal.aborted) statuses.add(await post())
    })()
    for (const [index, address] of ADDRESSES.entries()) {
      await nodes[index].stop()
      await startNode(`new-${address}`, address)
    }
    done.abort()
    await load
    expect([...statuses]).toEqual([200])
  },
)

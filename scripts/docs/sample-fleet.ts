import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { PIKO } from '../../examples/demo/piko-program.ts'
import { PikoProcess } from '#cli/test-cluster/piko-process.ts'
import { enroll, listen } from '#sdk/index.ts'

/** The agents in the screenshot: name, site and final state. */
const AGENTS = [
  ['gateway-acme', 'acme', 'online'],
  ['gateway-globex', 'globex', 'online'],
  ['pump-11', 'north', 'online'],
  ['pump-12', 'north', 'gone'],
  ['pump-13', 'north', 'online'],
  ['pump-21', 'harbor', 'pending'],
  ['pump-22', 'harbor', 'online'],
  ['pump-23', 'harbor', 'removed'],
  ['pump-24', 'harbor', 'online'],
] as const

/** Starts a node with enrolled agents in every state. The node exits with this process. */
export async function startSampleFleet(directory: string): Promise<{ adminPort: number }> {
  const flags = [
    ...['proxy', 'upstream', 'admin', 'cluster.gossip'].map(
      (portName) => `${portName}.bind-addr=127.0.0.1:0`,
    ),
    `upstream.auth.hmac-secret-key=${randomBytes(32).toString('hex')}`,
    `state-dir=${join(directory, 'node')}`,
    'cluster.node-id=n1',
    'log.format=json',
  ].map((flag) => `--${flag}`)
  const node = new PikoProcess('node', [process.execPath, PIKO, 'server', ...flags])
  const ports = (await node.waitForMessage('node started')).fields
  const adminPort = Number(ports['admin-port'])
  const url = `http://127.0.0.1:${Number(ports['upstream-port'])}`
  const post = async (path: string, body = {}): Promise<{ key: string }> => {
    const headers = { 'content-type': 'application/json' }
    const request = { method: 'POST', headers, body: JSON.stringify(body) }
    const response = await fetch(`http://127.0.0.1:${adminPort}/api/v1/${path}`, request)
    if (!response.ok) throw new Error(await response.text())
    return (await response.json()) as { key: string }
  }
  for (const [name, site, state] of AGENTS) {
    const labels = { fleet: `${name.split('-')[0]}s`, site }
    const { key } = await post('join-keys', { names: name, labels, approve: state === 'pending' })
    const token = enroll({ url, name, joinKey: key, stateDir: join(directory, name) })
    if (state === 'pending') {
      await token().catch(() => {})
      continue
    }
    const ids = name.startsWith('pump') ? [name, `${name}--ssh`] : [name]
    const listeners = await Promise.all(ids.map(async (id) => listen(id, { url, name, token })))
    if (state !== 'online')
      await Promise.all(listeners.map(async (listener) => listener.shutdown()))
    if (state === 'removed') await post(`agents/${name}/remove`)
  }
  return { adminPort }
}

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { agentConfig, agentHttpConfig, agentTcpConfig } from './settings.ts'

function fromFile(connect: string) {
  const folder = mkdtempSync(join(tmpdir(), 'piko-agent-settings-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'agent.yaml')
  writeFileSync(file, `connect: {${connect}}\nlisteners: [{ endpoint_id: e, addr: "3000" }]\n`)
  return loadConfig(agentConfig, { file }).connect.tunnels
}

test.each(['tunnels', 'connections'])(
  'connect.%s in the config file sets the number of tunnels',
  (name) => {
    expect(fromFile('')).toBe(2)
    expect(fromFile(`${name}: 3`)).toBe(3)
  },
)

test('setting both connect.tunnels and its alias connect.connections in one file is an error', () => {
  expect(() => fromFile('tunnels: 3, connections: 4')).toThrow(
    'tunnels and connections are aliases for the same setting; set only one of them',
  )
})

test('proxy_protocol is accepted only for tcp and tls listeners', () => {
  const read = (protocol: string) => {
    const folder = mkdtempSync(join(tmpdir(), 'piko-agent-settings-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const file = join(folder, 'agent.yaml')
    const listener = `endpoint_id: e, addr: "3000", protocol: ${protocol}, proxy_protocol: v2`
    writeFileSync(file, `listeners: [{ ${listener} }]\n`)
    return loadConfig(agentConfig, { file }).listeners[0]?.proxyProtocol
  }
  expect([read('tcp'), read('tls')]).toEqual(['v2', 'v2'])
  expect(() => read('http')).toThrow('http services get X-Forwarded-For')
})

test.each([
  ['http', agentHttpConfig],
  ['tcp', agentTcpConfig],
])('agent %s: --connect.connections is an alias for --connect.tunnels', (_, root) => {
  const tunnels = (...argv: string[]) => loadConfig(root, { argv }).connect.tunnels
  expect(tunnels('--connect.tunnels', '3')).toBe(3)
  expect(tunnels('--connect.connections', '3')).toBe(3)
  expect(tunnels('--connect.tunnels=3', '--connect.connections=3')).toBe(3)
  expect(() => tunnels('--connect.tunnels=3', '--connect.connections=4')).toThrow(
    '--connect.tunnels and --connect.connections are aliases for the same setting, but ' +
      'have different values',
  )
})

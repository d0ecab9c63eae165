import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { agentHttpConfig } from '#agent/settings.ts'
import type { Environment } from '#io/config/read/expand-env.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { walkLeaves } from '#io/config/schema/section.ts'
import { forwardTcpConfig } from '#forward/settings.ts'
import { loadAllCommands } from './commands.ts'
import { doctorConfig, serverDoctorConfig } from './commands/doctor-commands.ts'
import { healthConfig } from './commands/health-command.ts'
import { resourceConfig, statusConfig } from './api/settings.ts'

/** The URLs and tokens that commands take from the environment. */

const CONNECT = { PIKO_URL: 'https://piko.test:8001', PIKO_TOKEN: 'of-agents' }
const ADMIN = { PIKO_ADMIN_URL: 'https://piko.test:8002', PIKO_ADMIN_TOKEN: 'of-operators' }

function fileOf(text: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-variables-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'file'), text)
  return join(folder, 'file')
}

/** Returns an agent's URL and token, followed by any warnings. */
function agent(env: Environment, argv: readonly string[] = [], yaml?: string): string[] {
  const warnings: string[] = []
  const { connect } = loadConfig(agentHttpConfig, {
    env,
    argv,
    file: yaml && fileOf(yaml),
    onWarning: ({ text }) => warnings.push(text),
  })
  return [connect.url, connect.token.reveal(), ...warnings]
}

test('agent, forward and doctor read PIKO_URL and PIKO_TOKEN, but not the admin token', () => {
  for (const root of [agentHttpConfig, forwardTcpConfig, doctorConfig]) {
    const { connect } = loadConfig(root, { env: { ...CONNECT, ...ADMIN } })
    expect([connect.url, connect.token.reveal()]).toEqual(Object.values(CONNECT))
    expect(loadConfig(root, { env: ADMIN })).toEqual(loadConfig(root, {}))
    expect(loadConfig(root, { env: ADMIN }).connect.token.isSet).toBe(false)
  }
})

test('admin commands read the admin variables, but not the agent token', () => {
  for (const root of [statusConfig, resourceConfig, serverDoctorConfig]) {
    const { server, token } = loadConfig(root, { env: { ...CONNECT, ...ADMIN } })
    expect([server.url, token.reveal()]).toEqual(Object.values(ADMIN))
    const without = loadConfig(root, { env: CONNECT })
    expect([without.server.url, without.token.isSet]).toEqual(['http://localhost:8002', false])
    const argv = ['--server.url=https://other.test:8002']
    expect(loadConfig(root, { env: ADMIN, argv }).token.isSet).toBe(false)
  }
})

test('PIKO_ADMIN_TOKEN is read by all commands that call the admin port, and by no others', async () => {
  for (const { words, sections } of await loadAllCommands()) {
    const leaves = sections.flatMap((root) => Array.from(walkLeaves(root)))
    const asksAdmin = leaves.some(({ flag }) => flag === 'server.url') && words[0] !== 'health'
    const takes = leaves.some(({ setting }) => setting.options.variable === 'PIKO_ADMIN_TOKEN')
    expect([words, takes]).toEqual([words, asksAdmin])
  }
})

test('the health command ignores the PIKO_* connection variables and checks the local process', () => {
  const { server, token } = loadConfig(healthConfig, { env: { ...CONNECT, ...ADMIN } })
  expect([server.url, token.isSet]).toEqual(['', false])
})

test('flags and files take precedence over environment variables', () => {
  const { PIKO_URL: url } = CONNECT
  expect(agent(CONNECT, ['--connect.token=own'])).toEqual([url, 'own'])
  expect(agent(CONNECT, ['--connect.token='])).toEqual([url, ''])
  expect(agent(CONNECT, [], `connect: { token_file: ${fileOf('own')} }`)).toEqual([url, 'own'])
  const yaml = 'connect: { url: "http://other.test", token: own }'
  expect(agent(CONNECT, [], yaml)).toEqual(['http://other.test', 'own'])
})

test("if PIKO_URL is set, the token from the environment is only sent to that URL's port", () => {
  for (const url of ['https://other.test:8001', 'https://piko.test', 'http://piko.test:8001']) {
    const argv = [`--connect.url=${url}`]
    expect(agent(CONNECT, argv)).toEqual([url, '', expect.stringContaining('PIKO_TOKEN is not')])
    expect(agent({ ...CONNECT, PIKO_URL: '' }, argv)).toEqual([url, 'of-agents'])
  }
  const same = 'https://PIKO.test:8001/'
  expect(agent(CONNECT, [`--connect.url=${same}`])).toEqual([same, 'of-agents'])
})

test('PIKO_URL may be a WebSocket URL, and an invalid value is reported with the variable name', () => {
  expect(agent({ PIKO_URL: 'wss://piko.test' })).toEqual(['https://piko.test', ''])
  expect(() => agent({ PIKO_URL: 'piko.test' })).toThrow(
    expect.objectContaining({ problems: [expect.objectContaining({ flag: 'PIKO_URL' })] }),
  )
})

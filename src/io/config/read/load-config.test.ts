import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, expectTypeOf, test } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { loadCommand, loadConfig } from './load-config.ts'
import { bytes, duration, flag, integer, number } from '../schema/number-fields.ts'
import { ConfigError, type ConfigDiagnostic } from '../diagnostics/diagnostic.ts'
import type { SecretText } from '../schema/secret-text.ts'
import { type ConfigOf, items, list, section } from '../schema/section.ts'
import { address, choice, secret, text, url } from '../schema/text-fields.ts'

const help = 'Explained elsewhere.'

const root = section({
  cluster: section({
    nodeId: text({ help, aliases: ['id'] }),
    join: list({ help }),
    oldName: text({ help, deprecated: 'use node_id' }),
  }),
  proxy: section({
    bindAddr: address({ help, default: ':8000' }),
    advertiseAddr: address({ help }),
    timeoutMs: duration({ help, default: '30s' }),
    verbose: flag({ help }),
    level: choice(['info', 'warn'], { help }),
    windowBytes: bytes({ help, name: 'window', default: '256KiB' }),
    share: number({ help, default: 0.5 }),
    count: integer({ help }),
    url: url({ help }),
    token: secret({ help }),
  }),
  tenants: items(section({ id: text({ help, required: true }), token: secret({ help }) }), {
    help,
  }),
})

const folder = mkdtempSync(join(tmpdir(), 'piko-load-'))
afterAll(() => rmSync(folder, { recursive: true }))

function fileOf(yaml: string): string {
  const file = join(folder, 'piko.yaml')
  writeFileSync(file, yaml)
  return file
}

function load(yaml: string, argv: string[] = [], env?: Record<string, string>) {
  const sources = { file: fileOf(yaml), argv, env: env ?? {}, expandEnv: env !== undefined }
  return loadConfig(root, sources)
}

function diagnosticsOf(run: () => unknown): readonly ConfigDiagnostic[] {
  try {
    run()
  } catch (error) {
    if (error instanceof ConfigError) return error.problems
    throw error
  }
  return []
}

test('configuration types are inferred from the section definitions', () => {
  type Config = ConfigOf<typeof root>
  expectTypeOf<Config['proxy']['bindAddr']>().toEqualTypeOf<HostPort>()
  expectTypeOf<Config['proxy']['advertiseAddr']>().toEqualTypeOf<HostPort | undefined>()
  expectTypeOf<Config['proxy']['timeoutMs']>().toEqualTypeOf<number>()
  expectTypeOf<Config['proxy']['level']>().toEqualTypeOf<'info' | 'warn'>()
  expectTypeOf<Config['cluster']['join']>().toEqualTypeOf<readonly string[]>()
  expectTypeOf<Config['tenants'][number]['token']>().toEqualTypeOf<SecretText>()
})

test('without a config file or flags, every setting has its default value', () => {
  const { proxy, cluster, tenants } = loadConfig(root, {})
  expect(proxy).toMatchObject({
    bindAddr: { host: '', port: 8000 },
    advertiseAddr: undefined,
    timeoutMs: 30_000,
    verbose: false,
    level: 'info',
    windowBytes: 262_144,
    share: 0.5,
    count: 0,
    url: '',
  })
  expect(proxy.token.isSet).toBe(false)
  expect([cluster.join, tenants]).toEqual([[], []])
})

test('the file overrides defaults, and flags override the file', () => {
  const yaml = 'proxy: {timeout: 5s, bind_addr: ":1", count: 1}\ncluster: {join: [a]}\n'
  const config = load(yaml, ['--proxy.count=2', '--proxy.count', '3', '--cluster.join=b,c'])
  expect(config.proxy).toMatchObject({ timeoutMs: 5_000, count: 3, verbose: false })
  expect(config.proxy.bindAddr).toEqual({ host: '', port: 1 })
  expect(config.cluster.join).toEqual(['b', 'c'])
})

test('scalars are parsed by their field type, regardless of their YAML type', () => {
  const config = load(
    [
      'cluster: {node_id: 0123, join: "a, b"}',
      'proxy: {count: "1_000", verbose: yes, level: WARN, window: 1.5 MiB, share: 1e-2, token: 12}',
    ].join('\n'),
  )
  expect(config.cluster).toMatchObject({ nodeId: '0123', join: ['a', 'b'] })
  expect(config.proxy).toMatchObject({ count: 1000, verbose: true, level: 'warn', share: 0.01 })
  expect(config.proxy.windowBytes).toBe(1_572_864)
  expect(config.proxy.token.reveal()).toBe('12')
})

test('a YAML key without a value leaves the setting at its default', () => {
  const { proxy, cluster } = load('proxy:\n  timeout:\n  count: ~\ncluster:\ntenants: null\n')
  expect(proxy).toMatchObject({ timeoutMs: 30_000, count: 0 })
  expect(cluster.join).toEqual([])
})

test('an empty mapping is a valid configuration', () => {
  expect(load('{}').proxy.timeoutMs).toBe(30_000)
})

test('anchors, aliases and merge keys are supported', () => {
  const yaml = [
    'cluster: {join: &seeds [a, b]}',
    'proxy: &proxy {timeout: 5s, count: 1}',
    'tenants:',
    '  - &first {id: one, token: x}',
    '  - {<<: *first, id: two}',
  ].join('\n')
  const { tenants } = load(yaml)
  expect(tenants.map(({ id, token }) => [id, token.reveal()])).toEqual([
    ['one', 'x'],
    ['two', 'x'],
  ])
})

test('a legacy config key is accepted as an alias for the current key', () => {
  expect(load('cluster: {id: a}').cluster.nodeId).toBe('a')
})

test('environment variables in values are expanded only if expansion is enabled', () => {
  const yaml = [
    '# ${UNCLOSED is a comment',
    'cluster: {node_id: "$NAME", join: "$PEERS"}',
    'proxy: {count: "${COUNT}", token: "${TOKEN}", timeout: "${WAIT}", level: "${L:warn}"}',
  ].join('\n')
  const env = { NAME: 'a: b #', PEERS: 'x,y', COUNT: '7', TOKEN: 'pa$$w${ord', WAIT: '' }
  const { cluster, proxy } = load(yaml, ['--cluster.old-name=$NAME'], env)
  expect(cluster).toEqual({ nodeId: 'a: b #', join: ['x', 'y'], oldName: '$NAME' })
  expect(proxy).toMatchObject({ count: 7, timeoutMs: 30_000, level: 'warn' })
  expect(proxy.token.reveal()).toBe('pa$$w${ord')
  expect(load('cluster: {node_id: $NAME}').cluster.nodeId).toBe('$NAME')
})

test('errors in flags and in the config file are reported together, flags first', () => {
  const problems = diagnosticsOf(() =>
    load('proxy:\n  timeout: soon\n  colour: red\n', ['--proxy.count=x', '--oops', 'stray']),
  )
  expect(problems.map((one) => one.text)).toEqual([
    'unknown flag --oops',
    'unexpected argument "stray"',
    'proxy: count is not a whole number',
    'proxy: timeout is not a duration',
    'proxy: unknown key "colour"',
  ])
})

test('a config error includes its location, setting path, actual value and allowed values', () => {
  const [problem] = diagnosticsOf(() => load('proxy:\n  level: loud\n'))
  expect(problem).toMatchObject({
    file: join(folder, 'piko.yaml'),
    line: 2,
    column: 10,
    path: 'proxy.level',
    text: 'proxy: unsupported level: loud',
    found: '"loud"',
    allowed: 'info, warn',
  })
})

test('the thrown error describes the first config problem, in the same wording as Go Piko', () => {
  expect(() => load('tenants:\n  - token: a\nproxy:\n  level: ""\n')).toThrow(
    'config: tenants[0]: missing id (and 1 more)',
  )
})

test('an unparsable file does not hide errors in flags', () => {
  const problems = diagnosticsOf(() => load('proxy: [', ['--proxy.count=x']))
  expect(problems.map((one) => one.text)).toEqual([
    'the closing } or ] is missing',
    'proxy: count is not a whole number',
  ])
})

test('deprecated settings are read, with a warning', () => {
  const warnings: ConfigDiagnostic[] = []
  const onWarning = (warning: ConfigDiagnostic) => warnings.push(warning)
  const config = loadConfig(root, { file: fileOf('cluster: {old_name: a}'), onWarning })
  expect(config.cluster.oldName).toBe('a')
  expect(warnings).toMatchObject([
    { line: 1, column: 11, text: 'cluster: old name is deprecated: use node_id' },
  ])
})

test("a section's warnings point at the setting, and are only reported if the section is valid", () => {
  const shop = section(
    { doors: integer({ help }), keys: integer({ help }) },
    { getWarning: ({ doors }) => (doors === 0 ? [{ at: 'keys', text: 'no door, no key' }] : []) },
  )
  const warningsOf = (yaml: string) => {
    const warnings: ConfigDiagnostic[] = []
    const sources = { file: fileOf(yaml), onWarning: (one: ConfigDiagnostic) => warnings.push(one) }
    diagnosticsOf(() => loadConfig(section({ shop }), sources))
    return warnings
  }
  expect(warningsOf('shop: {keys: 2}')).toMatchObject([
    { line: 1, column: 8, path: 'shop.keys', text: 'shop: no door, no key' },
  ])
  expect(warningsOf('shop: {keys: 2, doors: 1}')).toEqual([])
  expect(warningsOf('shop: {keys: x}')).toEqual([])
})

test('a __proto__ key does not pollute any object', () => {
  expect(diagnosticsOf(() => load('__proto__: {polluted: true}\n'))).toHaveLength(1)
  expect({}).not.toHaveProperty('polluted')
})

test("loadCommand returns the command's flags, positional arguments and configuration file", () => {
  const flags = section({ forward: text({ help }), verbose: flag({ help }) })
  const file = fileOf('cluster: {node_id: $NAME}')
  const argv = [
    'http',
    '--config.path',
    file,
    '--config.expand-env',
    '--verbose',
    'ep',
    '--forward=n1',
  ]
  const loaded = loadCommand({ root, flags, argv, env: { NAME: 'n2' } })
  expect(loaded).toMatchObject({
    config: { cluster: { nodeId: 'n2' } },
    flags: { forward: 'n1', verbose: true },
    positionals: ['http', 'ep'],
    file,
  })
})

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { agentConfig } from '#agent/settings.ts'
import { statusConfig } from './api/settings.ts'
import { forwardConfig, forwardTcpConfig } from '#forward/settings.ts'
import { serverConfig } from '#server/settings.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { walkLeaves } from '#io/config/schema/section.ts'
import type { Section } from '#io/config/schema/section.ts'

/** Secrets with variables that were not replaced: the text `${…}` itself would be the secret. */

const PROGRAMS: readonly (readonly [string, Section])[] = [
  ['server', serverConfig],
  ['agent', agentConfig],
  ['forward', forwardConfig],
  ['status', statusConfig],
]

const SECRETS = PROGRAMS.flatMap(([program, root]) =>
  [...walkLeaves(root)].flatMap(({ path, flag, setting }) => {
    const field = setting.node === 'list' ? setting.of : setting
    return field.node === 'field' && field.secret === true
      ? [{ program, root, setting: path.join('.'), path, flag: flag as string }]
      : []
  }),
)

function fileOf(text: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-unexpanded-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'piko.yaml')
  writeFileSync(file, text)
  return file
}

const VALUES = ['${NAME}', '${NAME:default}', 'before-${NAME}-behind', '${A}${B}', '$AGENT_KEY']

test.each(SECRETS)('$program: $setting rejects unexpanded variables', (one) => {
  const { root, path, flag } = one
  for (const value of VALUES) {
    const yaml = JSON.stringify(
      path.reduceRight<unknown>((inner, key) => ({ [key]: inner }), value),
    )
    expect(() => loadConfig(root, { file: fileOf(yaml) })).toThrow('which was not replaced')
    const argv = [`--${flag}=${value}`]
    expect(() => loadConfig(root, { argv })).toThrow('which was not replaced')
  }
})

test('a secret file that contains an unexpanded variable is rejected', () => {
  const argv = ['--connect.token-file', fileOf('${PIKO_TOKEN}\n')]
  expect(() => loadConfig(forwardConfig, { argv })).toThrow(
    'token file contains ${PIKO_TOKEN}, but variables in referenced files are not expanded',
  )
})

test('a URL whose password contains an unexpanded variable is rejected', () => {
  const proxyUrl = (password: string) => [`--connect.proxy-url=http://me:${password}@proxy:3128`]
  expect(() => loadConfig(agentConfig, { argv: proxyUrl('${PASS}') })).toThrow(
    'proxy url has ${PASS}, which was not replaced',
  )
  expect(() => loadConfig(agentConfig, { argv: proxyUrl('p$ss') })).not.toThrow(/replaced/)
})

test('secrets with expanded variables or a lone dollar sign are accepted unchanged', () => {
  const file = fileOf('connect: { token: "${TOKEN}" }')
  const token = (sources: Parameters<typeof loadConfig>[1]) =>
    loadConfig(forwardTcpConfig, sources).connect.token.reveal()
  const env = { TOKEN: 'a-${B}-c' }
  expect(token({ file, env, expandEnv: true })).toBe('a-${B}-c')
  const written = fileOf('connect: { token: "$${NAME}" }')
  expect(token({ file: written, env, expandEnv: true })).toBe('${NAME}')
  for (const value of ['$name', '$NAME-1', 'p$$w$rd', '$', '${', '${}', 'a${1}', '{NAME}']) {
    const plain = fileOf(`connect: { token: ${JSON.stringify(value)} }`)
    expect(token({ file: plain })).toBe(value)
  }
})

const GUARDS: readonly { root: Section; path: readonly string[] }[] = [
  // An enrolled agent needs no join key, and a new one does not start without it.
  ...SECRETS.filter(({ setting }) => setting !== 'connect.join_key'),
  ...[
    'proxy.auth.hmac_secret_key_file',
    'proxy.auth.rsa_public_key',
    'upstream.auth.ecdsa_public_key',
    'admin.auth.jwks.endpoint',
    'proxy.tls.client_cas',
  ].map((setting) => ({
    program: 'server',
    root: serverConfig,
    setting,
    path: setting.split('.'),
  })),
]

test.each(GUARDS)(
  '$program: $setting is not silently dropped when its variable is unset',
  ({ root, path }) => {
    const load = (value: string) => () => {
      const settings = path.reduceRight<unknown>((inner, key) => ({ [key]: inner }), value)
      return loadConfig(root, { file: fileOf(JSON.stringify(settings)), expandEnv: true })
    }
    expect(load('${KEY:?see the wiki}')).toThrow('KEY, which is empty or not set: see the wiki')
    expect(load('${KEY:-}')).toThrow('is empty, because the variable KEY is empty or not set')
    expect(load('${KEY:-$OTHER}')).toThrow('is empty, because the variable KEY is empty or not set')
    expect(load('${KEY:}')).not.toThrow('KEY')
  },
)

test('non-secret settings use their default when an environment variable expands to empty', () => {
  const file = fileOf('proxy: { timeout: "${TIMEOUT:-}" }')
  const { proxy } = loadConfig(serverConfig, { file, expandEnv: true })
  expect(proxy.timeoutMs).toBe(loadConfig(serverConfig, {}).proxy.timeoutMs)
})

test('a secret that YAML parses as an anchor is rejected without being printed', () => {
  const file = fileOf('proxy:\n  auth:\n    hmac_secret_key: &Xy9hunter2\n')
  expect(() => loadConfig(serverConfig, { file })).toThrow(
    'begins with & must be written in quotes',
  )
  expect(() => loadConfig(serverConfig, { file })).not.toThrow('hunter2')
})

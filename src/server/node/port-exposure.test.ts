import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { serverConfig } from '../settings.ts'
import { exposureWarnings } from './port-exposure.ts'

const KEY = 'k'.repeat(32)

function warningsOf(...argv: string[]): Record<string, string> {
  const warnings = exposureWarnings(loadConfig(serverConfig, { argv }))
  return Object.fromEntries(Array.from(warnings, ({ port, text }) => [port, text]))
}

test('exposureWarnings: reports each unauthenticated port with its address, the risk and the settings that secure it', () => {
  expect(warningsOf('--proxy.bind-addr=10.0.0.1:80')).toEqual({
    proxy:
      'the proxy port is open: any host that can reach 10.0.0.1:80 can send requests to every ' +
      'endpoint; set proxy.auth or proxy.tls.client_cas, or set proxy.bind_addr to a loopback ' +
      'address',
    upstream:
      'the upstream port is open: any host that can reach :8001 can register as an upstream for ' +
      'any endpoint; set upstream.auth or upstream.tls.client_cas, or set ' +
      'upstream.bind_addr to a loopback address',
    admin:
      'the admin port is open: any host that can reach :8002 can read status and metrics; set ' +
      'admin.auth or admin.tls.client_cas, or set admin.bind_addr to a loopback address',
    gossip:
      'the gossip port is open: any host that can reach :8003 (UDP and TCP) can join the ' +
      'cluster, register upstreams and send requests to every endpoint; set cluster.secret, or ' +
      'set cluster.gossip.bind_addr to a loopback address',
  })
})

test.each([
  ['127.0.0.1', []],
  ['127.3.2.1', []],
  ['[::1]', []],
  ['localhost', []],
  ['', ['proxy', 'upstream', 'admin', 'gossip']],
  ['0.0.0.0', ['proxy', 'upstream', 'admin', 'gossip']],
  ['[::]', ['proxy', 'upstream', 'admin', 'gossip']],
  ['127.example.com', ['proxy', 'upstream', 'admin', 'gossip']],
])('exposureWarnings: with all ports bound to %s, warns about %j', (host, open) => {
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip']
  const warnings = warningsOf(...ports.map((port) => `--${port}.bind-addr=${host}:0`))
  expect(Object.keys(warnings)).toEqual(open)
})

test.each(['proxy', 'upstream', 'admin'])(
  'exposureWarnings: does not warn about a %s port that requires authentication',
  (port) => {
    const secret = `--cluster.secret=${KEY}`
    const open = ['proxy', 'upstream', 'admin'].filter((other) => other !== port)
    const key = `--${port}.auth.hmac-secret-key=${KEY}`
    expect(Object.keys(warningsOf(key, secret))).toEqual(open)
    const tls = ['cert', 'key', 'client-cas'].map((file) => `--${port}.tls.${file}=file.pem`)
    expect(Object.keys(warningsOf(...tls, secret))).toEqual(open)
  },
)

test('exposureWarnings: without cluster.insecure, reports the gossip port as closed if it would bypass authentication', () => {
  const key = `--proxy.auth.hmac-secret-key=${KEY}`
  expect(warningsOf(key)['gossip']).toBe(
    'the gossip port, :8003, is closed to other nodes: without cluster.secret, any host that ' +
      'can reach it could bypass proxy.auth; set cluster.secret, or set ' +
      'cluster.gossip.bind_addr to a loopback address; to open it anyway, set cluster.insecure',
  )
  expect(warningsOf(key, '--cluster.insecure')['gossip']).toContain('the gossip port is open')
})

describe('tenant configuration that behaves differently from the Go implementation', () => {
  const namespaces = (...argv: string[]): (string | undefined)[] => {
    const file = join(mkdtempSync(join(tmpdir(), 'piko-')), 'server.yaml')
    writeFileSync(file, `upstream: {tenants: [{id: acme, auth: {hmac_secret_key: ${KEY}}}]}`)
    onTestFinished(() => rmSync(dirname(file), { recursive: true }))
    const settings = loadConfig(serverConfig, { argv, file })
    const texts = Array.from(exposureWarnings(settings), ({ text }) => text)
    return texts.filter((text) => text.includes('tenant_namespaces'))
  }

  test('the tenant namespace warning explains how to set upstream.tenant_namespaces', () => {
    expect(namespaces()).toEqual([
      'upstream.tenants: each tenant has its own endpoint namespace, so requests that specify ' +
        'no tenant get 502 (the Go implementation of Piko routes them); set ' +
        'upstream.tenant_namespaces to false to share all endpoints, or to true to keep them ' +
        'separate and silence this warning',
    ])
  })

  test.each(['true', 'false'])(
    'no tenant namespace warning is logged if tenant_namespaces is explicitly set to %s',
    (given) => {
      expect(namespaces(`--upstream.tenant-namespaces=${given}`)).toEqual([])
    },
  )
})

test('exposureWarnings: does not warn about tenants if none are configured', () => {
  const texts = Object.values(warningsOf())
  expect(texts.filter((text) => text.includes('tenant_namespaces'))).toEqual([])
})

const LOOPBACK = ['proxy', 'upstream', 'admin', 'cluster.gossip'].map(
  (port) => `--${port}.bind-addr=127.0.0.1:0`,
)

test('exposureWarnings: warns about * in allowed_origins, even on a loopback port', () => {
  const advice = 'list the origins of your own pages instead'
  expect(
    warningsOf(
      ...LOOPBACK,
      '--proxy.allowed-origins=https://app.example.com,*',
      '--upstream.allowed-origins=*',
      `--upstream.auth.hmac-secret-key=${KEY}`,
      '--cluster.insecure',
    ),
  ).toEqual({
    proxy:
      'proxy.allowed_origins contains *, so any web page can open connections to any TCP ' +
      `endpoint through a visitor's browser; ${advice}`,
    upstream:
      'upstream.allowed_origins contains *, so any web page can register as an upstream ' +
      `through a visitor's browser with a token or certificate; ${advice}`,
  })
})

test.each(['https://app.example.com', 'http://app:8080'])(
  'exposureWarnings: does not warn about the origin %s',
  (origin) => {
    const flags = ['proxy', 'upstream'].map((port) => `--${port}.allowed-origins=${origin}`)
    expect(warningsOf(...LOOPBACK, ...flags)).toEqual({})
  },
)

test.each([
  ['[{endpoint: www, allow: [public]}]', true],
  ['[{endpoint: "*", path: /a, allow: []}]', true],
  ['[{endpoint: "*", allow: [public]}]', true],
  ['[{endpoint: "*", allow: [public], networks: [10.0.0.0/8]}]', false],
  ['[{endpoint: www, allow: [public]}, {endpoint: "*", allow: []}]', false],
])(
  'exposureWarnings: with access rules %s, reports the proxy port as unauthenticated: %s',
  (rules, isOpen) => {
    const folder = mkdtempSync(join(tmpdir(), 'piko-exposure-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const file = join(folder, 'piko.yaml')
    writeFileSync(file, `proxy: {access: ${rules}}`)
    const texts = [...exposureWarnings(loadConfig(serverConfig, { argv: [], file }))]
    expect(texts.some(({ text }) => text.includes('that no access rule protects'))).toBe(isOpen)
    expect(texts.at(-1)?.text).toContain('could bypass proxy.access')
  },
)

import { expect, test } from 'vitest'
import { loadValue } from '#io/config/read/load-config.ts'
import { serverConfig } from '../../settings.ts'
import { HostDirectory } from './host-directory.ts'
import { matchHostPath, RESOURCE_METADATA_PATH } from './host-paths.ts'
import { withPrefixedLocation } from './prefixed-urls.ts'

const load = (hosts: object[], access: object[] = []) =>
  loadValue(serverConfig, { proxy: { hosts, access }, upstream: {} }).proxy.hosts

const directory = new HostDirectory(
  load([
    { host: '*.test', endpoint: '{1}' },
    { host: '*.test', path: '/api/', endpoint: '{1}-api', strip_path: true },
    { host: '*.test', path: '/api/v2', endpoint: 'v2' },
    { host: 'only.test', path: '/api', endpoint: 'api' },
  ]),
  () => undefined,
)

test.each([
  ['a.test', '/', 'a /'],
  ['a.test', '/apix', 'a /apix'],
  ['a.test', '/?/api', 'a /?/api'],
  ['a.test', '/api', 'a-api /'],
  ['a.test', '/api/', 'a-api /'],
  ['a.test', '/api?x=/..', 'a-api /?x=/..'],
  ['a.test', '/api/v1/a%2Fb', 'a-api /v1/a%2Fb'],
  ['a.test', '/api/v2/x', 'v2 /api/v2/x'],
  ['a.test', RESOURCE_METADATA_PATH, `a ${RESOURCE_METADATA_PATH}`],
  ['a.test', `${RESOURCE_METADATA_PATH}/x`, `a ${RESOURCE_METADATA_PATH}/x`],
  ['a.test', `${RESOURCE_METADATA_PATH}/api`, `a-api ${RESOURCE_METADATA_PATH}`],
  ['a.test', `${RESOURCE_METADATA_PATH}/api/x`, `a-api ${RESOURCE_METADATA_PATH}/x`],
  ['a.test', '/api/v%32', 400],
  ['only.test', '/api//x', 'api /api//x'],
  ['only.test', '/', 404],
])('matchHostPath: routes %s%s to %s', (host, target, expected) => {
  const chosen = matchHostPath(directory.find(host)?.paths ?? [], target)
  expect(
    'mount' in chosen ? `${chosen.endpoint.endpointId} ${chosen.mount.target}` : chosen.status,
  ).toBe(expected)
})

test.each([
  ['/login?a#b', '/api/login?a#b'],
  ['/', '/api/'],
  ['/apix', '/api/apix'],
  ['/api', '/api'],
  ['/api/login', '/api/login'],
  ['/outer/api/login', '/outer/api/login'],
  ['next', '/api/a/next'],
  ['../../../up', '/api/up'],
  ['?page=2', '/api/a/b?page=2'],
  ['/caf\xc3\xa9', '/api/caf%c3%a9'],
  ['https://App.test/x', 'https://App.test/api/x'],
  ['https://app.test:443', 'https://app.test:443/api/'],
  ['//app.test/api/x', '//app.test/api/x'],
  ['https://app.test:8443/x', 'https://app.test:8443/x'],
  ['https://other.test/x', 'https://other.test/x'],
  ['/\\other.test/x', '/\\other.test/x'],
  ['app://app.test/x', 'app://app.test/x'],
  ['mailto:a@app.test', 'mailto:a@app.test'],
])('withPrefixedLocation: %s becomes %s', (location, expected) => {
  const mount = { prefix: '/api', isPrefixStripped: true, target: '/a/b' }
  const told = { hosts: ['app.test'], prefix: '/outer/api' }
  expect(withPrefixedLocation(['location', location], mount, told)).toEqual(['location', expected])
})

test('withPrefixedLocation: keeps HTTPS, and a directory that is named like the prefix', () => {
  const mount = { prefix: '/dav', isPrefixStripped: true, target: '/dav?x' }
  const forwarded = { hosts: ['a.test'], prefix: '/dav', isSecure: true }
  const [, location] = withPrefixedLocation(['location', 'http://a.test/dav/?x'], mount, forwarded)
  expect(location).toBe('https://a.test/dav/dav/?x')
})

const WEB = { host: 'a.test', endpoint: 'web' }

test.each([
  [[{ ...WEB, path: 'api' }], 'path must look like'],
  [[{ ...WEB, path: '/a/../b' }], 'path must look like'],
  [[{ ...WEB, path: '/a/*' }], 'path must look like'],
  [[{ ...WEB, path: '/_piko' }], '_piko'],
  [[{ ...WEB, path: '/'.padEnd(201, 'a') }], 'at most 200'],
  [[{ ...WEB, strip_path: true }], 'strip_path is set, but the rule has no path'],
  [[WEB, { ...WEB, path: '/a', tenant: 'acme' }], 'the same tenant'],
  [['/a/b', '/A'].map((path) => ({ host: 'a.test', endpoint: 'web', path })), 'differ in case'],
])('proxy.hosts: rejects %j', (hosts, text) => {
  expect(() => load(hosts)).toThrow(text)
})

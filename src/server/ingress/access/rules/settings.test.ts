import { expect, test } from 'vitest'
import { loadValue } from '#io/config/read/load-config.ts'
import { proxySection } from '../../../proxy/settings.ts'
import { toRouteKey } from '../../../base/tenants/route-key.ts'
import { AccessRules } from './access-rules.ts'
import { toRuleSettings } from './settings.ts'
import { findUnusableTenantRules, findShadowedAccessRules } from './rule-warnings.ts'

const rulesOf = (...access: object[]) => loadValue(proxySection, { access }).access

test.each([
  [{ allow: ['token'] }, 'rule 1 (a) allows "token", but proxy.auth has no keys'],
  [{ allow: ['anyone'] }, 'unsupported'],
  [{ allow: ['basic'] }, 'allows "basic" must also set "users_file"'],
  [{ allow: ['forward'] }, 'allows "forward" must also set "forward_url"'],
  [{ scopes: ['a'] }, 'scopes is for oauth'],
  [{ allow: ['public', 'token'] }, 'public admits everybody'],
  [{ allow: ['public'], claims: { a: 'b' } }, 'public asks nobody for claims'],
  [{ claims: { groups: [] } }, 'groups has no value'],
  [{ claims: { groups: null } }, 'groups has no value'],
  [{ claims: { a: { b: 'c' } } }, 'a list'],
  [{ claims: { groups: 'ops-*' } }, 'the only pattern is *@example.com'],
  [{ claims: { email: '*@*.a.test' } }, 'the only pattern'],
  [{ claims: { email: '*@.a.test' } }, 'the only pattern'],
  [{ claims: ['{groups: [ops, dev]}'] }, 'without brackets or quotes'],
  [{ claims: ['groups: [ops, dev]'] }, 'without brackets or quotes'],
  [{ claims: ["email: '*@a.test'"] }, 'without brackets or quotes'],
  [{ claims: { email: '@a.test' } }, 'email must be one address'],
  [{ claims: { email: 'a.test' } }, 'email must be one address'],
  [{ claims: { email: 'a@a.test, b@a.test' } }, 'email must be one address'],
  [{ forward_headers: ['Authorization'] }, 'forward_headers is for forward'],
  [{ forward_headers: ['Content-Length'] }, 'set by Piko itself'],
  [{ forward_headers: ['X-A: b'] }, 'not the name of a header'],
  [{ networks: ['10.0.0.0/33'] }, 'not an IP address or CIDR range'],
  [{ rate: '0/s' }, 'rate is not a rate'],
  [{ path: 'api' }, 'must begin with /'],
  [{ path: '/api/*' }, 'no wildcards'],
  [{ path: '/a/../b' }, 'must be plain'],
  [{ path: '/a%20b' }, 'must be plain'],
])('rejects an access rule with %j', (rule, message) => {
  expect(() => rulesOf({ endpoint: 'a', ...rule })).toThrow(message)
})

test('toRuleSettings: claim names and values may contain colons and commas', () => {
  const claims = { 'cognito:groups': ['a', 'b: c'], 'https://a.test/ou': 'cn=x,dc=y' }
  expect(toRuleSettings(rulesOf({ endpoint: 'a', claims })[0]).claims).toEqual({
    'cognito:groups': ['a', 'b: c'],
    'https://a.test/ou': ['cn=x,dc=y'],
  })
})

test('findShadowedAccessRules: warns about a rule that an earlier rule fully shadows', () => {
  const rules = rulesOf(
    { endpoint: 'app-*', path: '/api' },
    { endpoint: 'app-a', path: '/apis' },
    { endpoint: 'App-a', path: '/api/v1' },
    { endpoint: '*' },
    { endpoint: 'app-a', tenant: 'acme' },
    { endpoint: 'www' },
  )
  expect([...findShadowedAccessRules(rules)]).toMatchObject([
    { text: 'rule 3 (App-a /api/v1) never applies: it is shadowed by rule 1 (app-* /api)' },
    { text: 'rule 6 (www) never applies: it is shadowed by rule 4 (*)' },
  ])
  expect([...findUnusableTenantRules(rules, false)]).toHaveLength(1)
  expect([...findUnusableTenantRules(rules, undefined)]).toEqual([])
})

test('AccessRules: lists config file rules first and stops at the first rule without a path', () => {
  const [api, ofTenants, app, all] = rulesOf(
    { endpoint: 'a*', path: '/api' },
    { endpoint: '*', tenant: '*' },
    { endpoint: 'APP' },
    { endpoint: '*' },
  )
  const rules = new AccessRules([api!, ofTenants!])
  expect(rules.get(toRouteKey('', 'www'))).toEqual([])
  rules.setRuntimeRules([app!, all!])
  expect(rules.get(toRouteKey('', 'App'))).toEqual([api, app])
  expect(rules.get(toRouteKey('', 'www'))).toEqual([all])
  expect(rules.get(toRouteKey('acme', 'app'))).toEqual([ofTenants])
})

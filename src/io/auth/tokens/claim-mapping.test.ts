import fc from 'fast-check'
import { expect, test } from 'vitest'
import { loadValue } from '../../config/read/load-config.ts'
import { ClaimMapping } from './claim-mapping.ts'
import { allowsEndpoint } from './grant.ts'
import { authSection } from '../settings.ts'

const ISSUER = { issuer: 'https://id.example.com', audience: 'piko' }
const ACCOUNT = { sub: 'system:serviceaccount:{ns}:{name}' }
const ANY = { claims: { sub: '*' } }

function mappingOf(mapping: object): ClaimMapping {
  const { issuers } = loadValue(authSection, { issuers: [{ ...ISSUER, mappings: [mapping] }] })
  return new ClaimMapping(issuers[0].mappings[0], issuers[0])
}

const account = (rest: string) => ({ sub: `system:serviceaccount:${rest}` })

test('values captured from a claim are substituted into the permissions, and nothing else is granted', () => {
  const mapping = mappingOf({
    claims: ACCOUNT,
    listen: ['{ns}--{name}'],
    hosts: ['{name}.example.com'],
    tenant: '{ns}',
  })
  expect(mapping.getPermissions(account('shop:cart-1'))).toEqual({
    listen: ['shop--cart-1'],
    connect: [],
    hosts: ['cart-1.example.com'],
    admin: undefined,
    tenantId: 'shop',
  })
  expect(mapping.getPermissions(account('shop:a.b'))).toBeUndefined()
  expect(mapping.getPermissions(account('shop:Cart'))).toBeUndefined()
})

test.each(['a:*', '*:b', 'a:b*', 'a--b:c', 'a:b--c', 'a-:b', 'a:-b', 'a:b:c', 'a:', ':b', 'a:b/c'])(
  'the service account %s matches no mapping',
  (rest) => {
    const mapping = mappingOf({ claims: ACCOUNT, listen: ['{ns}--{name}'] })
    expect(mapping.getPermissions(account(rest))).toBeUndefined()
  },
)

test("a service account cannot reach another account's endpoint or namespace", () => {
  const mapping = mappingOf({ claims: ACCOUNT, listen: ['{ns}--{name}'], connect: ['{ns}--*'] })
  const part = fc.string({ unit: fc.constantFrom('a', '-'), minLength: 1, maxLength: 3 })
  const property = fc.property(part, part, part, part, (ns, name, otherNs, otherName) => {
    const one = mapping.getPermissions(account(`${ns}:${name}`))
    const other = mapping.getPermissions(account(`${otherNs}:${otherName}`))
    if (one === undefined || other === undefined) return
    expect(allowsEndpoint(one, 'connect', other.listen[0])).toBe(ns === otherNs)
    expect(allowsEndpoint(one, 'listen', other.listen[0])).toBe(
      ns === otherNs && name === otherName,
    )
  })
  fc.assert(property, { numRuns: 5_000 })
})

test('a mapping applies only if all its claim conditions match, including nested claims, lists, numbers and prefixes', () => {
  const mapping = mappingOf({
    claims: {
      sub: 'repo:acme/{repo}:*',
      'k8s.io/pod/name': '{repo}',
      'x:groups': 'team-{team}',
      owner: '17',
    },
    connect: ['{team}'],
  })
  const claims = {
    sub: 'repo:acme/shop:ref:refs/heads/main',
    'k8s.io': { pod: { name: 'shop' } },
    'x:groups': ['team-a', 'staff', 'team-b', 'team-*'],
    owner: 17,
  }
  expect(mapping.getPermissions(claims)?.connect).toEqual(['a', 'b'])
  const changes = [
    { owner: 170 },
    { sub: 'repo:acme/other:x' },
    { 'k8s.io': 1 },
    { 'x:groups': [] },
  ]
  for (const change of changes) {
    expect(mapping.getPermissions({ ...claims, ...change })).toBeUndefined()
  }
})

test('a list claim yields at most 100 matches and only one tenant', () => {
  const groups = Array.from({ length: 101 }, (_, index) => `g${index}`)
  const claims = { groups: '{group}' }
  const mapping = mappingOf({ claims, listen: ['{group}'] })
  expect(mapping.getPermissions({ groups })?.listen).toEqual(groups.slice(0, 100))
  expect(mappingOf({ claims, tenant: '{group}' }).getPermissions({ groups })).toBeUndefined()
})

test.each([
  [{ audience: undefined }, 'missing audience'],
  [{ client_secret: 'a' }, 'needs client_id'],
  [{ callback_port: 1 }, 'needs client_id'],
  [{ mappings: [{ claims: { email: '*@{org}.com' } }] }, 'has * before its end'],
  [{ mappings: [] }, 'missing mappings'],
  [{ issuer: 'kubernetes' }, 'or set jwks_url'],
  [{ issuer: 'http://id.example.com', token: 'secret' }, 'only sent over https'],
  [{ mappings: [{ listen: ['a'] }] }, 'missing claims'],
  [{ mappings: [{ claims: ['sub'] }] }, 'needs a name and a value'],
  [{ mappings: [{ ...ANY, listen: ['{ns}'] }] }, 'none of the claims has'],
  [{ mappings: [{ ...ANY, listen: ['{ns'] }] }, 'has a brace'],
  [{ mappings: [{ claims: { sub: 'a*b' } }] }, 'has * before its end'],
  [{ mappings: [{ claims: ACCOUNT, listen: ['{ns}{name}'] }] }, 'needs a separator'],
  [{ mappings: [{ claims: ACCOUNT, listen: ['{ns}*'] }] }, 'needs a separator'],
  [{ mappings: [{ ...ANY, hosts: ['https://a'] }] }, 'is not a host'],
  [{ mappings: [{ ...ANY, tenant: '*' }] }, 'is not the id of a tenant'],
])('an issuer configured with %j is rejected', (change, text) => {
  const issuers = JSON.parse(JSON.stringify([{ ...ISSUER, mappings: [ANY], ...change }]))
  expect(() => loadValue(authSection, { issuers })).toThrow(text)
})

test('duplicate issuers and more than 100 issuers are rejected', () => {
  const issuers = Array.from({ length: 101 }, (_, index) => ({
    ...ISSUER,
    issuer: `https://${index}.example.com`,
    mappings: [ANY],
  }))
  expect(loadValue(authSection, { issuers: issuers.slice(1) }).issuers).toHaveLength(100)
  expect(() => loadValue(authSection, { issuers })).toThrow('over 100 issuers')
  expect(() => loadValue(authSection, { issuers: [issuers[0], issuers[0]] })).toThrow('twice')
})

test.each([
  ['*@example.com', 'Ann+x@Example.com', true],
  ['*@Example.com', 'ann@example.com', true],
  ['{user}@example.com', 'Ann@Example.com', true],
  ['*@example.com', 'ann@sub.example.com', false],
  ['*@example.com', 'ann@example.com.test', false],
  ['*@example.com', 'ann@other.test@example.com', false],
])('whether the pattern %s matches %s is %s', (pattern, email, matches) => {
  const mapping = mappingOf({ claims: { email: pattern }, account: 'email' })
  expect(mapping.getPermissions({ email, email_verified: true }) !== undefined).toBe(matches)
})

test.each([
  ['groups', { claims: { sub: '*', groups: 'c' } }],
  ['groups', { claims: { groups: '{group}' }, tenant: '{group}' }],
  ['sub', { claims: { groups: '{group}', sub: '{name}' }, hosts: ['{name}.example.com'] }],
  ['email_verified', { claims: { email: '*@example.com' }, listen: ['a'] }],
  ['email_verified', { ...ANY, account: 'email' }],
  ['upn', { ...ANY, account: 'upn' }],
  ['oid', { ...ANY, account: 'oid' }],
])('the claim %s is blamed for a mismatch with %j', (claim, settings) => {
  const claims = { sub: 'A', groups: ['a', 'b'], email: 'a@example.com', upn: 'a@example.com' }
  expect(mappingOf(settings).getPermissions(claims)).toBeUndefined()
  expect(mappingOf(settings).explainMismatch(claims).claim).toBe(claim)
})

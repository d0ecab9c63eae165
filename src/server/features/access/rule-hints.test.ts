import { expect, test } from 'vitest'
import { findRuleHints } from './rule-hints.ts'

const hosts = [
  { host: 'a.test', endpoint: 'web', shareOrigin: true },
  { host: 'a.test', endpoint: 'api' },
  { host: 'b.test', endpoint: 'alone' },
]

test.each([
  [{ endpoint: 'app.localhost' }, ['endpoint-is-host']],
  [{ endpoint: 'app-1.2' }, []],
  [{ path: '/admin,/x' }, ['path-is-pattern']],
  [{ path: '/u/:id' }, ['path-is-pattern']],
  [{ path: '/v1/jobs:run' }, []],
  [{ networks: ['::/0'] }, ['range-excludes-ipv4']],
  [{ networks: ['::/0', '0.0.0.0/0'] }, []],
  [{ endpoint: 'a*', allow: ['public'] }, ['public-shared-origin']],
  [{ endpoint: 'web', allow: ['public'] }, []],
  [{ endpoint: 'alone', allow: ['public'] }, []],
])('%j gets the hints %j', (rule, codes) => {
  const hints = findRuleHints(
    { endpoint: 'api', path: '', allow: [], networks: [], ...rule },
    hosts,
  )
  expect(Array.from(hints, ({ code }) => code)).toEqual(codes)
})

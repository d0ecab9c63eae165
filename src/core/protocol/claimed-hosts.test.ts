import { expect, test } from 'vitest'
import { CLAIMED_HOSTS_MAX, parseHosts } from './claimed-hosts.ts'

const hosts = (count: number) => Array.from({ length: count }, (_, i) => `a${i}.example`)

test('parseHosts: parses the hosts in a header, up to the limit', () => {
  expect(parseHosts(undefined)).toEqual([])
  expect(parseHosts('app.customer.com,*.eu.customer.com')).toEqual([
    'app.customer.com',
    '*.eu.customer.com',
  ])
  const most = hosts(CLAIMED_HOSTS_MAX)
  expect(parseHosts(most.join(', '))).toEqual(most)
  expect(parseHosts(hosts(CLAIMED_HOSTS_MAX + 1).join(', '))).toBeUndefined()
})

test.each(['', 'a.example,', 'App.example', 'app.example:80', '*', 'bücher.example', 'a b'])(
  'parseHosts: "%s" is malformed',
  (field) => {
    expect(parseHosts(field)).toBeUndefined()
  },
)

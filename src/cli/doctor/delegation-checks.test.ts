import { expect, test } from 'vitest'
import { checkDelegations } from './delegation-checks.ts'

/** A string stands for an error with that code. */
const lookup = (result) => async () => {
  if (typeof result === 'string') throw Object.assign(new Error('failed'), { code: result })
  return result
}
const MAILBOX = 'nobody.invalid'
const CREATE = 'error create the record _acme-challenge.piko.test. NS ns.piko.test.'

test.each([
  ['a node answers', 'ENODATA', { hostmaster: MAILBOX }, 'ok'],
  ['the wildcard resolves to another zone', 'ENODATA', { hostmaster: 'ops.piko.test' }, CREATE],
  ['the name does not exist', 'ENODATA', 'ENOTFOUND', CREATE],
  [
    'no node is reachable',
    'ENODATA',
    'ESERVFAIL',
    'error allow UDP and TCP traffic to reach the nodes',
  ],
  ['the host is a CNAME', ['lb.test'], { hostmaster: MAILBOX }, 'error set both the NS'],
])('checkDelegations: %s', async (_, alias, soa, expected) => {
  const resolver = { resolveCname: lookup(alias), resolveSoa: lookup(soa) }
  const delegation = { domain: 'piko.test', name_server: 'ns.piko.test' }
  const [{ status, advice }] = await checkDelegations([delegation], resolver)
  expect(`${status} ${advice}`.slice(0, expected.length)).toBe(expected)
})

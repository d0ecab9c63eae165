import { BlockList, isIP } from 'node:net'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { bypassesProxy } from '../outbound/no-proxy.ts'
import { AllowList } from './allow-list.ts'
import { CidrSet, isIpOrCidr } from './cidr-set.ts'

const MAPPED = `${'0'.repeat(80)}${'1'.repeat(16)}`

const bits = (length) =>
  fc.string({ unit: fc.constantFrom('0', '1'), minLength: length, maxLength: length })

/** Addresses as strings of bits: IPv4, IPv6, IPv4-mapped, and the mapped range's neighbours. */
const addresses = fc.oneof(
  bits(32),
  bits(128),
  bits(32).map((low) => MAPPED + low),
  bits(50).map((low) => low.padStart(128, '0')),
)

const ranges = addresses.chain((address) =>
  fc.record({
    address: fc.constant(address),
    length: fc
      .oneof(fc.nat(address.length), fc.nat(32), fc.constantFrom(0, 31, 32))
      .map((hostBits) => address.length - hostBits),
  }),
)

/** A range, and a client that is unrelated or differs from its address in at most one bit. */
const cases = fc
  .tuple(ranges, fc.option(addresses, { freq: 2 }), fc.nat(160), fc.boolean())
  .map(([range, unrelated, flipped, isRespelled]) => {
    const client =
      unrelated ?? range.address.replace(/./g, (bit, i) => (i === flipped ? `${1 - +bit}` : bit))
    return { range, client: isRespelled ? respell(client) : client }
  })

/** Converts between an IPv4 address and its IPv4-mapped form. */
const respell = (address) => (address.length === 32 ? MAPPED + address : unmap(address))
const unmap = (address) => (address.startsWith(MAPPED) ? address.slice(96) : address)

function format(address) {
  if (address.length === 32)
    return address
      .match(/.{8}/g)
      .map((byte) => parseInt(byte, 2))
      .join('.')
  const groups = address.match(/.{16}/g).map((group) => parseInt(group, 2).toString(16))
  return new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1)
}

const family = (address) => (address.length === 32 ? 'ipv4' : 'ipv6')

/** Asks Node's BlockList, which alone would also match IPv4 clients with wide IPv6 ranges. */
function isMatchedByNode({ address, length }, client) {
  const list = new BlockList()
  list.addSubnet(format(address), length, family(address))
  const isIpv4Range = address.length === 32 || address.slice(0, length).startsWith(MAPPED)
  const isIpv4Client = unmap(client).length === 32
  return isIpv4Range === isIpv4Client && list.check(format(client), family(client))
}

test(
  "sets, NO_PROXY and allowlists agree with Node's BlockList in both address families",
  { tags: 'slow' },
  () => {
    const guarded = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '::/127', 'fe80::/10']
    const outcomes = new Set()
    fc.assert(
      fc.property(cases, ({ range, client }) => {
        const expected = isMatchedByNode(range, client)
        outcomes.add(`${family(range.address)} ${family(client)} ${expected}`)
        const [cidr, host] = [`${format(range.address)}/${range.length}`, format(client)]
        expect(new CidrSet([cidr]).includes(host)).toBe(expected)
        const url = new URL(client.length === 32 ? `http://${host}` : `http://[${host}]`)
        expect(bypassesProxy(url, cidr)).toBe(expected)

        if (new CidrSet(guarded).includes(host)) return
        const first = range.address.slice(0, range.length).padEnd(range.address.length, '0')
        const network = `${format(first)}/${range.length}`
        const list = new AllowList([first.length === 32 ? `${network}:1` : `[${network}]:1`])
        expect(list.matches({ host, port: 1 })).toBe(expected)
      }),
      { numRuns: 1_000 },
    )
    expect(outcomes.size).toBe(8)
  },
)

test('exactly the addresses that Node accepts are valid', () => {
  const unit = fc.constantFrom('::', ':', '1', '0', 'fF', '1:2:3:', '1.2.3.4', '.', '%', '%e0', '_')
  fc.assert(
    fc.property(fc.string({ unit, maxLength: 6 }), (text) => {
      expect(isIpOrCidr(text)).toBe(isIP(text) !== 0)
    }),
    { numRuns: 2_000 },
  )
})

import { expect, test } from 'vitest'
import { formatHostPort, parseHostPort } from '#std/host-port.ts'
import { AdvertisedAddresses } from './advertised-addresses.ts'
import { resolveHost, resolveJoinAddress, SYSTEM_NETWORK } from './host-network.ts'

/** A fake machine with routes and DNS. `names` may change while the node is retrying. */
async function find(machine) {
  const { has = [], routes = {}, names = {}, join = [], bind = ':8003', advertise = '' } = machine
  const gossip = { bindAddr: parseHostPort(bind), advertiseAddr: parseHostPort(advertise) }
  let nowMs = 0
  const own = await AdvertisedAddresses.find({
    config: { join, joinTimeoutMs: 60_000, gossip },
    network: {
      interfaces: () => ['127.0.0.1', '::1', ...has],
      findSourceAddress: async (target) => routes[target],
      resolve: async (host) => {
        if (!/^[a-z.]+$/.test(host)) return resolveHost(host)
        return names[host] ?? Promise.reject(new Error('ENOTFOUND'))
      },
    },
    timers: {
      nowMs: () => nowMs,
      wait: async (delayMs) => new Promise(setImmediate).then(() => void (nowMs += delayMs)),
    },
    onResolveRetry: machine.waiting ?? (() => {}),
  })
  return { own, gossip: formatHostPort(own.forGossip(gossip.bindAddr, gossip.advertiseAddr)) }
}

const DOCKER = '172.17.0.1'
const VPN = { has: [DOCKER, '100.64.0.1'], routes: { '100.64.0.2': '100.64.0.1' } }
const DUAL = {
  has: ['fd00::1', '10.0.0.1'],
  routes: { 'fd00::2': 'fd00::1', '10.0.0.2': '10.0.0.1' },
}

test.each([
  ['a private address', { has: ['203.0.113.1', '10.0.0.1'] }, '10.0.0.1:8003'],
  ['a CGNAT address', { has: ['100.64.0.1'] }, '100.64.0.1:8003'],
  ['a public address', { has: ['203.0.113.1'] }, '203.0.113.1:8003'],
  ['IPv6 only', { has: ['fe80::1', '2001:db8::1'] }, '[2001:db8::1]:8003'],
  ['IPv6 and link-local IPv4', { has: ['169.254.172.2', 'fd00::1'] }, '[fd00::1]:8003'],
  ['no network', { join: ['127.0.0.1:8004', '[::1]'] }, '127.0.0.1:8003'],
  ['a Docker bridge and a VPN route', { ...VPN, join: ['100.64.0.2'] }, '100.64.0.1:8003'],
  ['a join hostname', { ...VPN, join: ['n:9'], names: { n: ['100.64.0.2'] } }, '100.64.0.1:8003'],
  ['an unresolvable join hostname', { has: ['100.64.0.1'], join: ['n'] }, '100.64.0.1:8003'],
  ['both families', { ...DUAL, join: ['fd00::2', '10.0.0.2'] }, '10.0.0.1:8003'],
  ['both families and an IPv6 seed', { ...DUAL, join: ['[fd00::2]'] }, '[fd00::1]:8003'],
  ['an IPv4-only bind', { ...DUAL, join: ['fd00::2'], bind: '0.0.0.0:8003' }, '10.0.0.1:8003'],
  ['a specific bind address', { ...DUAL, bind: '[fd00::1]:8003' }, '[fd00::1]:8003'],
  ['a bind hostname', { ...DUAL, bind: 'me:8003', names: { me: ['fd00::1'] } }, '[fd00::1]:8003'],
  ['a NAT address', { ...DUAL, advertise: '203.0.113.1:30003' }, '203.0.113.1:30003'],
  ['only a port to advertise', { ...DUAL, advertise: ':30003' }, '10.0.0.1:30003'],
  ['a wildcard advertise address', { ...DUAL, advertise: '0.0.0.0:0' }, '10.0.0.1:8003'],
  ['IPv6 written in full', { advertise: '[FD00:0:0:0:0:0:0:1]:8003' }, '[fd00::1]:8003'],
  ['IPv4 in brackets', { advertise: '[10.0.0.1]:8003' }, '10.0.0.1:8003'],
  [
    'a name with several addresses',
    { ...DUAL, advertise: 'me:8003', names: { me: ['127.0.1.1', '10.0.0.9', '10.0.0.1'] } },
    '10.0.0.1:8003',
  ],
])(
  'AdvertisedAddresses: chooses the gossip address on a machine with %s',
  async (_name, machine, advertised) => {
    expect((await find(machine)).gossip).toBe(advertised)
  },
)

const OTHERS = { ...DUAL, join: ['10.0.0.2'] }

test.each([
  [{ join: ['10.0.0.2'] }, 'no non-loopback address that the port listens on'],
  [{ join: ['nodes'] }, 'no non-loopback address that the port listens on'],
  [{ has: ['fd00::1'], join: ['fd00::2'], bind: '0.0.0.0:8003' }, 'no non-loopback address'],
  [{ ...OTHERS, advertise: '127.0.0.1:8003' }, '127.0.0.1 is a loopback address'],
  [{ ...OTHERS, advertise: 'me:8003', names: { me: ['127.0.1.1'] } }, 'me is a loopback address'],
  [{ advertise: 'me:8003' }, 'cannot resolve me (ENOTFOUND)'],
])('AdvertisedAddresses: rejects the configuration %j', async (machine, reason) => {
  await expect(find(machine)).rejects.toThrow(reason)
})

test('AdvertisedAddresses: retries until the advertised hostname resolves', async () => {
  const names = {}
  const waiting = (name) => Object.assign(names, { [name]: ['10.0.0.1'] })
  expect((await find({ advertise: 'me:8003', names, waiting })).gossip).toBe('10.0.0.1:8003')
})

test.each([
  ['[fd00::1]:8003', ':8002', '', '[fd00::1]:8002'],
  ['[fd00::1]:8003', '0.0.0.0:8002', '', '10.0.0.1:8002'],
  ['203.0.113.1:8003', ':8002', '', '10.0.0.1:8002'],
  ['', ':8002', 'admin.example.com:443', 'admin.example.com:443'],
  ['', ':8002', ':9002', '10.0.0.1:9002'],
])(
  'AdvertisedAddresses: with gossip at "%s", a port bound to %s with advertise_addr "%s" ' +
    'advertises %s',
  async (...row) => {
    const [advertise, bound, configured, advertised] = row
    const { own } = await find({ ...DUAL, advertise })
    expect(formatHostPort(own.forPort(parseHostPort(bound), parseHostPort(configured)))).toBe(
      advertised,
    )
  },
)

test('SYSTEM_NETWORK: the source address for a loopback target is loopback', async () => {
  expect(await SYSTEM_NETWORK.findSourceAddress('127.0.0.2')).toBe('127.0.0.1')
})

test.each([
  ['fd00::1', '[fd00::1]:8003'],
  ['[fd00::1]', '[fd00::1]:8003'],
  ['[FD00:0::1]:9', '[fd00::1]:9'],
  ['[::ffff:10.0.0.1]:9', '10.0.0.1:9'],
])('resolveJoinAddress: resolves %s to %s', async (written, address) => {
  expect((await resolveJoinAddress(written, 8003)).map(formatHostPort)).toEqual([address])
})

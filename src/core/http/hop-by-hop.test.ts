import { expect, test } from 'vitest'
import { getUpgradeProtocols, withoutHopByHop } from './hop-by-hop.ts'

test('withoutHopByHop: drops hop-by-hop headers and preserves the order and case of the rest', () => {
  const fields = [
    ['Host', 'a'],
    ['connection', 'keep-alive'],
    ['Keep-Alive', 'timeout=5'],
    ['Proxy-Connection', 'close'],
    ['Proxy-Authenticate', 'Basic'],
    ['Proxy-Authorization', 'Basic x'],
    ['Transfer-Encoding', 'chunked'],
    ['UPGRADE', 'websocket'],
    ['X-Other', 'b'],
    ['X-Other', 'c'],
  ].flat()
  expect(withoutHopByHop(fields)).toEqual(['Host', 'a', 'X-Other', 'b', 'X-Other', 'c'])
})

test('withoutHopByHop: drops headers listed in any Connection header', () => {
  const fields = [
    'Connection',
    'close, X-One',
    'X-ONE',
    'a',
    'connection',
    '\tx-two ,',
    'x-two',
    'b',
  ]
  expect(withoutHopByHop([...fields, 'X-Three', 'c'])).toEqual(['X-Three', 'c'])
})

test('withoutHopByHop: keeps headers exempted by `shouldKeep` even if Connection lists them', () => {
  const fields = [
    'X-Forwarded-For',
    '1.2.3.4',
    'X-One',
    'a',
    'Connection',
    'x-forwarded-for, x-one',
  ]
  expect(withoutHopByHop(fields, (name) => name === 'x-forwarded-for')).toEqual([
    'X-Forwarded-For',
    '1.2.3.4',
  ])
})

test('withoutHopByHop: drops standard hop-by-hop headers even if `shouldKeep` exempts them', () => {
  expect(withoutHopByHop(['Upgrade', 'x', 'HTTP2-Settings', 'x'], () => true)).toEqual([])
})

test('withoutHopByHop: keeps framing headers and Host even if Connection lists them', () => {
  const fields = ['Host', 'a', 'Content-Length', '5', 'Trailer', 'X-Sum']
  expect(withoutHopByHop([...fields, 'Connection', 'host, content-length, trailer'])).toEqual(
    fields,
  )
})

test('withoutHopByHop: reduces TE to a single `trailers`, even if Connection lists TE', () => {
  expect(
    withoutHopByHop([
      'TE',
      'gzip',
      'Te',
      'deflate, Trailers',
      'te',
      'trailers',
      'Connection',
      'TE',
    ]),
  ).toEqual(['TE', 'trailers'])
  expect(withoutHopByHop(['TE', 'gzip;q=0.5'])).toEqual([])
})

test('withoutHopByHop: does not mutate its argument', () => {
  const fields = ['Connection', 'close', 'A', 'b']
  expect(withoutHopByHop(fields)).not.toBe(fields)
  expect(fields).toEqual(['Connection', 'close', 'A', 'b'])
})

test('getUpgradeProtocols: requires `upgrade` in Connection', () => {
  expect(getUpgradeProtocols(['Upgrade', 'WebSocket', 'Connection', 'keep-alive, UPGRADE'])).toBe(
    'WebSocket',
  )
  expect(getUpgradeProtocols(['Upgrade', 'websocket'])).toBeUndefined()
  expect(getUpgradeProtocols(['Upgrade', 'websocket', 'Connection', 'close'])).toBeUndefined()
  expect(getUpgradeProtocols(['Connection', 'upgrade'])).toBeUndefined()
  expect(getUpgradeProtocols(['Upgrade', '', 'Connection', 'upgrade'])).toBeUndefined()
})

test('getUpgradeProtocols: removes h2c and its draft versions and keeps other protocols', () => {
  const asked = (protocols: string) =>
    getUpgradeProtocols(['Connection', 'Upgrade', 'Upgrade', protocols])
  expect(asked('h2c')).toBeUndefined()
  expect(asked('H2C')).toBeUndefined()
  expect(asked('h2c-14, h2c')).toBeUndefined()
  expect(asked('h2c, websocket')).toBe('websocket')
  expect(asked('h2cat')).toBe('h2cat')
})

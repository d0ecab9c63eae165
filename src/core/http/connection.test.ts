import { expect, test } from 'vitest'
import { parseConnectionOptions } from './connection.ts'

test('parseConnectionOptions: collects options and header names from all Connection headers, lowercased', () => {
  const fields = ['Connection', 'Keep-Alive, ,X-Mine', 'connection', 'close']
  expect(parseConnectionOptions(fields)).toEqual({
    close: true,
    keepAlive: true,
    upgrade: false,
    names: new Set(['x-mine']),
  })
})

test('parseConnectionOptions: returns no options without a Connection header', () => {
  expect(parseConnectionOptions(['A', 'close'])).toEqual({
    close: false,
    keepAlive: false,
    upgrade: false,
    names: new Set(),
  })
})

test.each(['close', 'Keep-Alive', 'UPGRADE', 'keep-alive, Upgrade'])(
  'parseConnectionOptions: %s gives the same result when a second Connection header is present',
  (value) => {
    const alone = parseConnectionOptions(['Connection', value])
    const beside = parseConnectionOptions(['Connection', value, 'Connection', ''])
    expect(alone).toEqual(beside)
  },
)

import { expect, test } from 'vitest'
import { readConnection } from './connection.ts'

test('readConnection: reads options and names from all lines, in lower case', () => {
  const fields = ['Connection', 'Keep-Alive, ,X-Mine', 'connection', 'close']
  expect(readConnection(fields)).toEqual({
    close: true,
    keepAlive: true,
    upgrade: false,
    names: new Set(['x-mine']),
  })
})

test('readConnection: a head without the field has no options', () => {
  expect(readConnection(['A', 'close'])).toEqual({
    close: false,
    keepAlive: false,
    upgrade: false,
    names: new Set(),
  })
})

test.each(['close', 'Keep-Alive', 'UPGRADE', 'keep-alive, Upgrade'])(
  'readConnection: %s has the same meaning with a second field',
  (value) => {
    const alone = readConnection(['Connection', value])
    const beside = readConnection(['Connection', value, 'Connection', ''])
    expect(alone).toEqual(beside)
  },
)

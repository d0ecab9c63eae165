import { expect, test } from 'vitest'
import { fieldKind, IDENTITY_FIELDS } from './identity-fields.ts'

test('getHeaderKind: recognizes client identity headers case-insensitively', () => {
  for (const name of [...IDENTITY_FIELDS, 'x-forwarded-port', 'x-forwarded-anything']) {
    expect([name, fieldKind(name)]).toEqual([name, 'identity'])
    expect(fieldKind(name.toUpperCase())).toBe('identity')
  }
})

test('getHeaderKind: a name that some servers treat as an identity header is a look-alike', () => {
  for (const sign of "_.!#$%&'*+^`|~") {
    for (const name of ['x-forwarded-for', 'x-real-ip', 'cf-connecting-ip', 'x-forwarded-port']) {
      expect(fieldKind(name.replaceAll('-', sign))).toBe('look-alike')
      expect(fieldKind(name.replace('-', sign))).toBe('look-alike')
    }
    expect(fieldKind(`X${sign}Piko${sign}Endpoint`)).toBe('private')
    expect(fieldKind(`x-piko${sign}authorization`)).toBe('private')
  }
})

test('getHeaderKind: names that are merely similar to an identity header are ordinary', () => {
  for (const name of [
    'x-real-ipx',
    'xx-real-ip',
    'xareal-ip',
    'x-forwarde',
    'x-piko',
    'x',
    '-',
    'a',
  ]) {
    expect([name, fieldKind(name)]).toEqual([name, 'ordinary'])
  }
})

test('getHeaderKind: Piko headers are private, except for the endpoint and token headers', () => {
  expect(fieldKind('X-Piko-Endpoint')).toBe('endpoint')
  expect(fieldKind('x-pico-endpoint')).toBe('endpoint')
  expect(fieldKind('X-Piko-Authorization')).toBe('token')
  for (const name of ['x-piko-forward', 'x-piko-tenant-id', 'x-piko-', 'X-PICO-Anything']) {
    expect(fieldKind(name)).toBe('private')
  }
})

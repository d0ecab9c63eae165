import { expect, test } from 'vitest'
import { getHeaderKind, IDENTITY_HEADERS } from './identity-headers.ts'

test('getHeaderKind: recognizes client identity headers case-insensitively', () => {
  for (const name of [...IDENTITY_HEADERS, 'x-forwarded-port', 'x-forwarded-anything']) {
    expect([name, getHeaderKind(name)]).toEqual([name, 'identity'])
    expect(getHeaderKind(name.toUpperCase())).toBe('identity')
  }
})

test('getHeaderKind: a header name that some servers normalize to a client identity header is classified as a look-alike', () => {
  for (const sign of "_.!#$%&'*+^`|~") {
    for (const name of ['x-forwarded-for', 'x-real-ip', 'cf-connecting-ip', 'x-forwarded-port']) {
      expect(getHeaderKind(name.replaceAll('-', sign))).toBe('look-alike')
      expect(getHeaderKind(name.replace('-', sign))).toBe('look-alike')
    }
    expect(getHeaderKind(`X${sign}Piko${sign}Endpoint`)).toBe('private')
    expect(getHeaderKind(`x-piko${sign}authorization`)).toBe('private')
  }
})

test('getHeaderKind: a similar header name that does not normalize to a client identity header is classified as ordinary', () => {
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
    expect([name, getHeaderKind(name)]).toEqual([name, 'ordinary'])
  }
})

test('getHeaderKind: Piko headers are classified as private, except for the endpoint and token headers', () => {
  expect(getHeaderKind('X-Piko-Endpoint')).toBe('endpoint')
  expect(getHeaderKind('x-pico-endpoint')).toBe('endpoint')
  expect(getHeaderKind('X-Piko-Authorization')).toBe('token')
  for (const name of ['x-piko-forward', 'x-piko-tenant-id', 'x-piko-', 'X-PICO-Anything']) {
    expect(getHeaderKind(name)).toBe('private')
  }
})

import { expect, test } from 'vitest'
import { hasConnectionBoundAuth, offersConnectionBoundAuth } from './connection-bound.ts'

test.each(['NTLM TlRM', 'ntlm TlRM', 'Negotiate YII', 'NEGOTIATE\tYII', 'Nego2 x', 'CredSSP x'])(
  'hasConnectionBoundAuth: true for a scheme that authenticates the connection: %s',
  (credentials) => {
    expect(hasConnectionBoundAuth(['Host', 'a', 'AUTHORIZATION', credentials])).toBe(true)
    expect(hasConnectionBoundAuth(['Authorization', 'Basic x', 'Authorization', credentials])).toBe(
      true,
    )
    expect(hasConnectionBoundAuth(['X-Other', credentials])).toBe(false)
  },
)

test.each(['Basic TlRM', 'Bearer NTLM', 'Digest ntlm', 'NTLMx y', '', ' '])(
  'hasConnectionBoundAuth: false for per-request authentication: %s',
  (credentials) => {
    expect(hasConnectionBoundAuth(['Authorization', credentials])).toBe(false)
  },
)

test('offersConnectionBoundAuth: finds an NTLM or Negotiate challenge in one or several WWW-Authenticate headers', () => {
  const offers = (...values: string[]) =>
    offersConnectionBoundAuth(values.flatMap((value) => ['Www-Authenticate', value]))
  expect(offers('NTLM')).toBe(true)
  expect(offers('Negotiate oYG2')).toBe(true)
  expect(offers('Basic realm="a", negotiate,NTLM')).toBe(true)
  expect(offers('Basic realm="a"', 'ntlm')).toBe(true)
  expect(offers('Basic realm="ntlmish"', 'Bearer')).toBe(false)
  expect(offers()).toBe(false)
  expect(offersConnectionBoundAuth(['Persistent-Auth', 'true'])).toBe(true)
})

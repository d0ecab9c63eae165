import { expect, test } from 'vitest'
import { buildAuthorizationHeaders } from './authorization-headers.ts'

const DEADLINE = { timeoutMs: 60_000, signal: new AbortController().signal }

const never = async () => new Promise<string>(() => {})

test('buildAuthorizationHeaders: sends the token as a bearer token', async () => {
  expect(await buildAuthorizationHeaders('abc.def', DEADLINE)).toEqual({
    authorization: 'Bearer abc.def',
  })
  expect(await buildAuthorizationHeaders('', DEADLINE)).toEqual({})
  expect(await buildAuthorizationHeaders(undefined, DEADLINE)).toEqual({})
})

test('buildAuthorizationHeaders: calls the token function on every call, without caching', async () => {
  let count = 0
  const token = async () => `token-${(count += 1)}`
  for (const expected of ['Bearer token-1', 'Bearer token-2']) {
    expect(await buildAuthorizationHeaders(token, DEADLINE)).toEqual({ authorization: expected })
  }
})

test("buildAuthorizationHeaders: a token function's failure is retryable", async () => {
  const cause = new Error('vault is sealed')
  const token = async () => Promise.reject(cause)
  await expect(buildAuthorizationHeaders(token, DEADLINE)).rejects.toMatchObject({
    code: 'token-failed',
    retryable: true,
    cause,
  })
})

test('buildAuthorizationHeaders: times out a token function that never settles', async () => {
  const { signal } = DEADLINE
  await expect(buildAuthorizationHeaders(never, { timeoutMs: 1, signal })).rejects.toMatchObject({
    code: 'token-failed',
    message: 'the token function timed out after 1 ms',
  })
})

test('buildAuthorizationHeaders: aborting stops the wait for a token function', async () => {
  const program = new AbortController()
  const fields = buildAuthorizationHeaders(never, { timeoutMs: 60_000, signal: program.signal })
  program.abort()
  await expect(fields).rejects.toMatchObject({ code: 'aborted' })
})

test('buildAuthorizationHeaders: rejects a token that would inject a header, without revealing it', async () => {
  const token = 'a\r\nx-evil: 1'
  const failure = await buildAuthorizationHeaders(token, DEADLINE).catch((error: unknown) => error)
  expect(failure).toMatchObject({ code: 'invalid-option' })
  expect(String(failure)).not.toContain('evil')
})

test('buildAuthorizationHeaders: trims whitespace and line breaks around a token', async () => {
  const expected = { authorization: 'Bearer abc' }
  expect(await buildAuthorizationHeaders(' abc \r\n', DEADLINE)).toEqual(expected)
  expect(await buildAuthorizationHeaders(() => '\tabc ', DEADLINE)).toEqual(expected)
})

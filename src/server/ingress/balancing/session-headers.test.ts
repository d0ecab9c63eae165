import { expect, test } from 'vitest'
import {
  readCookieTag,
  readMcpTag,
  formatTagCookie,
  withMcpTag,
  withoutMcpTag,
} from './session-headers.ts'

const TAG = '0123456789abcdef'

test('session headers: a listener tag is added to the MCP session ID in responses and removed in requests', () => {
  const headers = ['Accept', '*/*', 'Mcp-Session-Id', 'a.b.c']
  const tagged = withMcpTag(headers, TAG)
  expect(tagged).toEqual(['Accept', '*/*', 'Mcp-Session-Id', `pk1-${TAG}.a.b.c`])
  expect(readMcpTag(tagged)).toBe(TAG)
  expect(withoutMcpTag(tagged)).toEqual(headers)
})

test('session headers: an untagged MCP session id is forwarded unchanged', () => {
  for (const id of ['', 'own', 'pk1-', `pk1-${TAG}`, `pk1-${TAG.toUpperCase()}.a`]) {
    expect(readMcpTag(['mcp-session-id', id])).toBe('')
    expect(withoutMcpTag(['mcp-session-id', id])).toEqual(['mcp-session-id', id])
  }
})

test('session headers: reads the listener tag from the affinity cookie and ignores other cookies', () => {
  const [pair = ''] = formatTagCookie('r', TAG, false).split(';')
  expect(readCookieTag(['Cookie', 'a=1', 'cookie', `b=2; ${pair};c=3`], 'r')).toBe(TAG)
  expect(readCookieTag(['Cookie', `xr=${TAG}; r=x; R=${TAG}; r`], 'r')).toBe('')
})

test('session headers: the affinity cookie is marked Secure for TLS clients', () => {
  expect(formatTagCookie('r', TAG, true)).toBe(`r=${TAG}; Path=/; HttpOnly; SameSite=Lax; Secure`)
})

import { expect, test } from 'vitest'
import { cookieTagOf, mcpTagOf, tagCookie, withMcpTag, withoutMcpTag } from './session-fields.ts'

const TAG = '0123456789abcdef'

test('session headers: an MCP session id is tagged in responses and untagged in requests', () => {
  const fields = ['Accept', '*/*', 'Mcp-Session-Id', 'a.b.c']
  const tagged = withMcpTag(fields, TAG)
  expect(tagged).toEqual(['Accept', '*/*', 'Mcp-Session-Id', `pk1-${TAG}.a.b.c`])
  expect(mcpTagOf(tagged)).toBe(TAG)
  expect(withoutMcpTag(tagged)).toEqual(fields)
})

test('session headers: an untagged MCP session id is forwarded unchanged', () => {
  for (const id of ['', 'own', 'pk1-', `pk1-${TAG}`, `pk1-${TAG.toUpperCase()}.a`]) {
    expect(mcpTagOf(['mcp-session-id', id])).toBe('')
    expect(withoutMcpTag(['mcp-session-id', id])).toEqual(['mcp-session-id', id])
  }
})

test('session headers: reads the tag from the affinity cookie and ignores other cookies', () => {
  const [pair = ''] = tagCookie('r', TAG, false).split(';')
  expect(cookieTagOf(['Cookie', 'a=1', 'cookie', `b=2; ${pair};c=3`], 'r')).toBe(TAG)
  expect(cookieTagOf(['Cookie', `xr=${TAG}; r=x; R=${TAG}; r`], 'r')).toBe('')
})

test('session headers: the cookie is marked Secure for TLS clients', () => {
  expect(tagCookie('r', TAG, true)).toBe(`r=${TAG}; Path=/; HttpOnly; SameSite=Lax; Secure`)
})

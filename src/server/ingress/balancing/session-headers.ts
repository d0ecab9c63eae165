import { headerValue, headerValues, isHeader, type RawHeaders } from '#core/http/headers.ts'
import { SESSION_TAG } from './session-tags.ts'

/** The Model Context Protocol session header, used in both requests and responses. */
const MCP_SESSION_HEADER = 'mcp-session-id'

/** Matches a tagged MCP session id: `pk1-<tag>.<the service's session id>`. */
const TAGGED_SESSION = /^pk1-([0-9a-f]{16})\.(.*)$/s

/** Returns the tag in the MCP session id, or an empty string if there is none. */
export function readMcpTag(headers: Readonly<RawHeaders>): string {
  return TAGGED_SESSION.exec(headerValue(headers, MCP_SESSION_HEADER) ?? '')?.[1] ?? ''
}

/** Strips the tag from a request's MCP session id, restoring the id that the service issued. */
export function withoutMcpTag(headers: Readonly<RawHeaders>): RawHeaders {
  return mapMcpIds(headers, (id) => TAGGED_SESSION.exec(id)?.[2] ?? id)
}

/** Adds the listener's tag to the MCP session id in a response. */
export function withMcpTag(headers: Readonly<RawHeaders>, tag: string): RawHeaders {
  return mapMcpIds(headers, (id) => `pk1-${tag}.${id}`)
}

function mapMcpIds(headers: Readonly<RawHeaders>, transform: (id: string) => string): RawHeaders {
  return headers.map((text, i) => {
    const isSessionIdValue = i % 2 === 1 && isHeader(headers[i - 1] as string, MCP_SESSION_HEADER)
    return isSessionIdValue ? transform(text) : text
  })
}

/** Returns the tag in the affinity cookie, or an empty string if there is none. */
export function readCookieTag(headers: Readonly<RawHeaders>, name: string): string {
  for (const line of headerValues(headers, 'cookie')) {
    for (const pair of line.split(';')) {
      const equalsIndex = pair.indexOf('=')
      const value = pair.slice(equalsIndex + 1).trim()
      if (pair.slice(0, equalsIndex).trim() === name && SESSION_TAG.test(value)) return value
    }
  }
  return ''
}

/** Formats the affinity cookie: a browser session cookie for the whole host. */
export function formatTagCookie(name: string, tag: string, isSecure: boolean): string {
  return `${name}=${tag}; Path=/; HttpOnly; SameSite=Lax${isSecure ? '; Secure' : ''}`
}

import { fieldValue, fieldValues, isField, type Fields } from '../../http/fields.ts'
import { SESSION_TAG } from './session-tags.ts'

/** The Model Context Protocol session header, used in both requests and responses. */
const MCP_FIELD = 'mcp-session-id'

/** `pk1-<tag>.<the service's session id>` */
const TAGGED_SESSION = /^pk1-([0-9a-f]{16})\.(.*)$/s

/** Returns the tag in the MCP session id, or an empty string if there is none. */
export function mcpTagOf(fields: Readonly<Fields>): string {
  return TAGGED_SESSION.exec(fieldValue(fields, MCP_FIELD) ?? '')?.[1] ?? ''
}

/** Strips the tag from a request's MCP session id, restoring the id that the service issued. */
export function withoutMcpTag(fields: Readonly<Fields>): Fields {
  return withMcpIds(fields, (id) => TAGGED_SESSION.exec(id)?.[2] ?? id)
}

/** Adds the listener's tag to the MCP session id in a response. */
export function withMcpTag(fields: Readonly<Fields>, tag: string): Fields {
  return withMcpIds(fields, (id) => `pk1-${tag}.${id}`)
}

function withMcpIds(fields: Readonly<Fields>, change: (id: string) => string): Fields {
  return fields.map((text, i) => {
    const isId = i % 2 === 1 && isField(fields[i - 1] as string, MCP_FIELD)
    return isId ? change(text) : text
  })
}

/** Returns the tag in the affinity cookie, or an empty string if there is none. */
export function cookieTagOf(fields: Readonly<Fields>, name: string): string {
  for (const line of fieldValues(fields, 'cookie')) {
    for (const pair of line.split(';')) {
      const at = pair.indexOf('=')
      const value = pair.slice(at + 1).trim()
      if (pair.slice(0, at).trim() === name && SESSION_TAG.test(value)) return value
    }
  }
  return ''
}

/** Formats the affinity cookie: a browser session cookie for the whole host. */
export function tagCookie(name: string, tag: string, isSecure: boolean): string {
  return `${name}=${tag}; Path=/; HttpOnly; SameSite=Lax${isSecure ? '; Secure' : ''}`
}

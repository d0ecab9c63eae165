import { fieldValue, fieldValues, isField, type Fields } from '../../http/fields.ts'
import { SESSION_TAG } from './session-tags.ts'

/** The field of the Model Context Protocol that names a session, in requests and responses. */
const MCP_FIELD = 'mcp-session-id'

/** `pk1-<tag>.<id of the service>` */
const TAGGED_SESSION = /^pk1-([0-9a-f]{16})\.(.*)$/s

/** The tag in the id of an MCP session; '' for ids without one. */
export function mcpTagOf(fields: Readonly<Fields>): string {
  return TAGGED_SESSION.exec(fieldValue(fields, MCP_FIELD) ?? '')?.[1] ?? ''
}

/** A request's fields with the session id as the service knows it. */
export function withoutMcpTag(fields: Readonly<Fields>): Fields {
  return withMcpIds(fields, (id) => TAGGED_SESSION.exec(id)?.[2] ?? id)
}

/** A response's fields with a session id that leads back to the listener. */
export function withMcpTag(fields: Readonly<Fields>, tag: string): Fields {
  return withMcpIds(fields, (id) => `pk1-${tag}.${id}`)
}

function withMcpIds(fields: Readonly<Fields>, change: (id: string) => string): Fields {
  return fields.map((text, i) => {
    const isId = i % 2 === 1 && isField(fields[i - 1] as string, MCP_FIELD)
    return isId ? change(text) : text
  })
}

/** The tag in a cookie; '' without one. */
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

/** A cookie of this session of the browser, for the whole host. */
export function tagCookie(name: string, tag: string, isSecure: boolean): string {
  return `${name}=${tag}; Path=/; HttpOnly; SameSite=Lax${isSecure ? '; Secure' : ''}`
}

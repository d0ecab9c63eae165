import { isUtf8 } from 'node:buffer'

/** A form with more fields is shown only as its raw body. */
const FIELDS_MAX = 1_000

export type FormField = readonly [name: string, value: string]

/** Decodes a URL-encoded or multipart form. Returns undefined for any other body. */
export function decodeFormFields(body: Buffer, contentType: string): FormField[] | undefined {
  let fields: FormField[] = []
  if (/^multipart\/form-data\s*;/i.test(contentType)) fields = decodeMultipart(body, contentType)
  else if (/^application\/x-www-form-urlencoded\s*(?:;|$)/i.test(contentType) && isUtf8(body)) {
    const text = body.toString()
    // `curl -d` labels JSON and XML as a form, too.
    if (/^[^\s{[<=][^=]*=/.test(text)) fields = [...new URLSearchParams(text)]
  }
  return fields.length > 0 && fields.length <= FIELDS_MAX ? fields : undefined
}

/** Decodes the complete parts (RFC 7578 §4). Files are described by name and size. */
function decodeMultipart(body: Buffer, contentType: string): FormField[] {
  const boundary = getParameter(contentType, 'boundary')
  if (boundary === undefined) return []
  const parts = `\r\n${body.toString('latin1')}`.split(`\r\n--${boundary}`).slice(1, -1)
  return parts.flatMap((part): FormField[] => {
    const headEnd = part.indexOf('\r\n\r\n')
    const head = Buffer.from(part.slice(0, Math.max(headEnd, 0)), 'latin1').toString()
    const disposition = /^content-disposition:.*/im.exec(head)?.[0] ?? ''
    const name = getParameter(disposition, 'name')
    if (name === undefined) return []
    const content = Buffer.from(part.slice(headEnd + 4), 'latin1')
    const filename = getParameter(disposition, 'filename')
    if (filename === undefined && isUtf8(content)) return [[name, content.toString()]]
    return [[name, `${filename ?? 'binary data'} (${content.length} bytes)`]]
  })
}

function getParameter(header: string, lowerName: string): string | undefined {
  for (const [, name, quoted, plain] of header.matchAll(/;\s*(\w+)=(?:"([^"]*)"|([^;\s]+))/g))
    if (name?.toLowerCase() === lowerName) return quoted ?? plain
  return undefined
}

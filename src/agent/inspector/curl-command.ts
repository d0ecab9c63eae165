import { headerValue } from '#core/http/headers.ts'
import { hasSecretValue } from '#io/log/redaction.ts'
import { formatHostPort } from '#std/host-port.ts'
import { BODY_BYTES_MAX } from './body-budget.ts'
import { getRecordingGap } from './recording-gap.ts'
import { toServiceHead } from './replay.ts'
import type { Destination, RecordedRequest } from './request-history.ts'

/** A curl command and the names of the headers that it leaves out, or why there is no command. */
export type CurlDocument =
  | { readonly command: string; readonly omitted_headers: readonly string[] }
  | { readonly error: string }

const PRINTABLE_ASCII = /^[ -~]*$/

/**
 * Builds a curl command that sends a recorded request to the service. A visitor chose every part of
 * the request, so nothing in it may have a meaning to the terminal, the shell or curl. The command
 * is one line of printable ASCII.
 */
export function toCurlDocument(request: RecordedRequest): CurlDocument {
  const { method, target, headers } = toServiceHead(request)
  const gap = getRecordingGap(request)
  if (gap !== undefined) return { error: gap }
  if (request.body.byteCount > BODY_BYTES_MAX)
    return { error: 'its body is too long for a command line' }
  const body = request.body.bytes.toString('latin1')
  if ((request.body.trailers ?? []).length > 0) return { error: 'curl cannot send trailers' }
  if (method === 'HEAD' && body !== '') return { error: 'curl cannot send a body with HEAD' }
  const { lines, omittedNames } = selectHeaders(request, headers)
  const isInline = PRINTABLE_ASCII.test(body)
  const words = [
    ...(method === 'HEAD' ? ['--head'] : ['-X', method]),
    ...getUrlArguments(request.destination, target),
    ...(headerValue(headers, 'accept-encoding') === undefined ? [] : ['--compressed']),
    ...lines.flatMap((line) => ['-H', line]),
  ]
  // Unlike --data-binary, --data-raw does not read a file if the body starts with @.
  if (body !== '') words.push(...(isInline ? ['--data-raw', body] : ['--data-binary', '@-']))
  const pipe = isInline ? '' : `${formatPrintf(body)} | `
  return { command: `${pipe}curl ${words.map(quote).join(' ')}`, omitted_headers: omittedNames }
}

function getUrlArguments({ service, isH2c }: Destination, target: string): string[] {
  const origin = `${service.tls ? 'https' : 'http'}://${formatHostPort(service)}`
  // In a URL, curl would expand brackets and braces, resolve dot segments and drop a fragment.
  const isPlain = /^\/[\w/.~%?&=+,:;@-]*$/.test(target) && !/\/(?:\.|%2e)/i.test(target)
  const socketPath = service.path && Buffer.from(service.path).toString('latin1')
  return [
    ...(isPlain ? [origin + target] : [origin, '--request-target', target]),
    '--noproxy',
    '*',
    ...(socketPath === undefined ? [] : ['--unix-socket', socketPath]),
    ...(isH2c ? ['--http2-prior-knowledge'] : []),
  ]
}

/** Returns the arguments for -H, without credentials and without values that the agent set. */
function selectHeaders(
  { head, body }: RecordedRequest,
  headers: string[],
): { lines: string[]; omittedNames: string[] } {
  const clientLines = new Set(
    head.headers.flatMap((name, i) => (i % 2 === 0 ? `${name}: ${head.headers[i + 1]}` : [])),
  )
  const omittedNames = new Set<string>()
  const lines: string[] = []
  for (let i = 0; i < headers.length; i += 2) {
    const [name = '', value = ''] = headers.slice(i, i + 2)
    const lowerName = name.toLowerCase()
    // curl computes the length, which lets the user edit the body.
    if (lowerName === 'content-length' && body.byteCount > 0) continue
    const isSetByAgent = lowerName !== 'host' && !clientLines.has(`${name}: ${value}`)
    if (isSetByAgent || hasSecretValue(lowerName, value)) omittedNames.add(name)
    else lines.push(value === '' ? `${name};` : `${name}: ${value}`)
  }
  // `Name:` removes a header that curl adds by default.
  for (const name of ['Accept', 'User-Agent', ...(body.byteCount > 0 ? ['Content-Type'] : [])])
    if (headerValue(headers, name.toLowerCase()) === undefined) lines.push(`${name}:`)
  return { lines, omittedNames: [...omittedNames] }
}

/**
 * Quotes Latin-1 text as one shell word. Unlike `shellQuote`, it puts backslashes outside the
 * quotes, because fish reads `\'` inside them as an escape.
 */
function quote(text: string): string {
  if (/^[\w.:/-]+$/.test(text)) return text
  if (!PRINTABLE_ASCII.test(text)) return `"$(${formatPrintf(text)})"`
  return `'${text.replaceAll(/['\\]/g, String.raw`'\$&'`)}'`
}

/** Returns a command that prints the bytes of Latin-1 text. */
function formatPrintf(text: string): string {
  const format = text.replaceAll(/^-|[^ -~]|['\\%!`$()]/g, (character) =>
    character === '\n' ? '\\n' : `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`,
  )
  return `printf '${format}'`
}

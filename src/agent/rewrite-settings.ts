import { list, section, type ConfigOf } from '../config/schema/section.ts'
import { secret, text } from '../config/schema/text-fields.ts'
import { type HeadRewriteSettings, isHostHeader } from '../net/http/head-rewrite.ts'
import {
  type HeaderChanges,
  headerNameError,
  headerValueError,
  readHeaderFile,
} from '../net/http/header-rules.ts'

function headersSection(heads: string) {
  return section({
    set: list({
      ifEmpty: 'harmless',
      of: secret({
        ifEmpty: 'harmless',
        help: 'A header.',
        allowed: 'Name: value',
        check: (line) => lineError(line.reveal(), valueError),
      }),
      isPairs: true,
      help: `Headers to set on ${heads}, as "Name: value". They replace existing headers of the ` +
        'same name.',
    }),
    setFromFile: list({
      ifEmpty: 'harmless',
      of: text({
        ifEmpty: 'harmless',
        help: 'A header.',
        allowed: 'Name: path',
        check: (line) => lineError(line, () => undefined),
        checkFile: (line) => lineError(line, fileError),
      }),
      isPairs: true,
      help: 'Like set, but as "Name: path". The value is read from the file, which may change at ' +
        'run time.',
    }),
    remove: list({
      ifEmpty: 'harmless',
      of: text({
        ifEmpty: 'harmless',
        help: 'A name.',
        allowed: 'a header name',
        check: headerNameError,
      }),
      help: `Names of headers to remove from ${heads}.`,
    }),
  })
}

/** HTTP listener settings that rewrite request and response headers. */
export const rewriteFields = {
  hostHeader: text({
    ifEmpty: 'harmless',
    basic: true,
    default: 'preserve',
    allowed: 'preserve, rewrite, or a host such as app.internal:8080',
    help:
      'Host header sent to the service. preserve: the client’s Host. rewrite: the service’s ' +
        'address, for services that reject other hosts; redirects to that address are mapped ' +
        'back. Any other value is sent as is.',
    check: (host) => (isHostHeader(host) ? undefined : 'invalid host header'),
  }),
  requestHeaders: headersSection('requests to the service'),
  responseHeaders: headersSection('responses from the service'),
}

type HeadersConfig = ConfigOf<ReturnType<typeof headersSection>>

/** Converts the configuration to the settings that HeadRewrite takes. */
export function rewriteSettings(config: {
  readonly hostHeader: string
  readonly requestHeaders: HeadersConfig
  readonly responseHeaders: HeadersConfig
}): HeadRewriteSettings {
  return {
    hostHeader: config.hostHeader,
    requestHeaders: changesOf(config.requestHeaders),
    responseHeaders: changesOf(config.responseHeaders),
  }
}

function changesOf({ set, setFromFile, remove }: HeadersConfig): HeaderChanges {
  return {
    set: set.map((line) => pairOf(line.reveal())),
    setFromFile: setFromFile.map(pairOf),
    remove,
  }
}

function pairOf(line: string): readonly [string, string] {
  const at = line.indexOf(':')
  return [line.slice(0, at), line.slice(at + 1).trim()]
}

function lineError(
  line: string,
  errorOf: (rest: string) => string | undefined,
): string | undefined {
  if (!line.includes(':')) return 'a header is missing the colon after its name'
  const [name, rest] = pairOf(line)
  const error = errorOf(rest)
  return headerNameError(name) ?? (error === undefined ? undefined : `header ${name}: ${error}`)
}

function valueError(value: string): string | undefined {
  const error = headerValueError(value)
  return error === undefined ? undefined : `the value ${error}`
}

function fileError(path: string): string | undefined {
  const read = readHeaderFile(path)
  return 'error' in read ? read.error : undefined
}

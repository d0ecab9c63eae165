import { list, section, type ConfigOf } from '#io/config/schema/section.ts'
import { secret, text } from '#io/config/schema/text-fields.ts'
import {
  type HeadRewriteSettings,
  isHostHeader,
  normalizeHostHeader,
} from '#io/net/http/head-rewrite.ts'
import {
  type HeaderChanges,
  getHeaderNameError,
  getHeaderValueError,
  readHeaderFile,
} from '#io/net/http/header-rules.ts'

function headersSection(messageKind: string) {
  return section({
    set: list({
      ifEmpty: 'harmless',
      of: secret({
        ifEmpty: 'harmless',
        help: 'A header.',
        allowed: 'Name: value',
        check: (line) => validateHeaderLine(line.reveal(), validateHeaderValue),
      }),
      isPairs: true,
      help:
        `Headers to set on ${messageKind}, as "Name: value". ` +
        'They replace existing headers of the ' +
        'same name.',
    }),
    setFromFile: list({
      ifEmpty: 'harmless',
      of: text({
        ifEmpty: 'harmless',
        help: 'A header.',
        allowed: 'Name: path',
        check: (line) => validateHeaderLine(line, () => undefined),
        checkFile: (line) => validateHeaderLine(line, validateHeaderFile),
      }),
      isPairs: true,
      help:
        'Headers to set from files, as "Name: path". The value is read from the file, which ' +
        'may change at run time.',
    }),
    remove: list({
      ifEmpty: 'harmless',
      of: text({
        ifEmpty: 'harmless',
        help: 'A header name.',
        allowed: 'a header name',
        check: getHeaderNameError,
      }),
      help: `Names of headers to remove from ${messageKind}.`,
    }),
  })
}

const hostHeaderText = text({
  ifEmpty: 'harmless',
  basic: true,
  default: 'preserve',
  allowed: 'preserve, rewrite, or a host such as app.internal:8080',
  help:
    'Host header sent to the service. preserve: keep the client’s Host header. rewrite: ' +
    'send the service’s address, and rewrite redirects to that address so that they point ' +
    'to the client’s host. Choose rewrite if the service rejects other hosts. Any other ' +
    'value is sent as is.',
  check: (host) => (isHostHeader(host) ? undefined : 'invalid host header'),
})

const hostHeader: typeof hostHeaderText = {
  ...hostHeaderText,
  parse: (input, name) => hostHeaderText.parse(normalizeHostHeader(input), name),
}

/** HTTP listener settings that rewrite request and response headers. */
export const rewriteFields = {
  hostHeader,
  requestHeaders: headersSection('requests to the service'),
  responseHeaders: headersSection('responses from the service'),
}

type HeadersConfig = ConfigOf<ReturnType<typeof headersSection>>

/** Converts the configuration to the settings that HeadRewriter takes. */
export function toRewriteSettings(config: {
  readonly hostHeader: string
  readonly requestHeaders: HeadersConfig
  readonly responseHeaders: HeadersConfig
}): HeadRewriteSettings {
  return {
    hostHeader: config.hostHeader,
    requestHeaders: toHeaderChanges(config.requestHeaders),
    responseHeaders: toHeaderChanges(config.responseHeaders),
  }
}

function toHeaderChanges({ set, setFromFile, remove }: HeadersConfig): HeaderChanges {
  return {
    set: set.map((line) => splitHeaderLine(line.reveal())),
    setFromFile: setFromFile.map(splitHeaderLine),
    remove,
  }
}

function splitHeaderLine(line: string): readonly [string, string] {
  const colonIndex = line.indexOf(':')
  return [line.slice(0, colonIndex), line.slice(colonIndex + 1).trim()]
}

function validateHeaderLine(
  line: string,
  validateValue: (value: string) => string | undefined,
): string | undefined {
  if (!line.includes(':')) return 'invalid header: missing colon after the header name'
  const [name, value] = splitHeaderLine(line)
  const error = validateValue(value)
  return getHeaderNameError(name) ?? (error === undefined ? undefined : `header ${name}: ${error}`)
}

function validateHeaderValue(value: string): string | undefined {
  const error = getHeaderValueError(value)
  return error === undefined ? undefined : `the value ${error}`
}

function validateHeaderFile(path: string): string | undefined {
  const result = readHeaderFile(path)
  return 'error' in result ? result.error : undefined
}

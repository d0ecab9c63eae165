import { type RawHeaders, headerValue } from '#core/http/headers.ts'
import { formatElapsed } from '#std/duration.ts'
import { HeaderLogFilter, type HeaderFilter } from './header-log-filter.ts'
import { redactTarget } from './redaction.ts'
import { JsonByteWriter, JsonFragment } from './json-bytes.ts'
import type { Logger, LogLevel } from './logger.ts'
import { quoteIfNeeded } from './text-line.ts'
import { escapeControls } from '#std/terminal-text.ts'

/** The logged details of a finished request. Optional properties are only logged if set. */
export interface AccessRecord {
  readonly endpointId?: string | undefined
  readonly tenantId?: string | undefined
  readonly clientAddress?: string | undefined
  /** The authenticated caller's name. */
  readonly caller?: string | undefined
  /** Agents only: the caller's name as the node verified it. */
  readonly verifiedCaller?: string | undefined
  /** Agents only: the host and port of a network service. */
  readonly networkTarget?: string | undefined
  readonly method: string
  readonly host: string
  /** The request target. Its query is not logged, because it may contain secrets. */
  readonly target: string
  /** The HTTP version, e.g. `HTTP/1.1`. */
  readonly proto: string
  readonly status: number
  readonly durationMs: number
  /** The request size, including head and body. */
  readonly requestBytes: number
  /** The response body size. */
  readonly responseBytes: number
  /** The last upstream that the request was sent to. */
  readonly upstream?: string | undefined
  /** The number of upstreams tried. Only logged if greater than one. */
  readonly attempts?: number
  /** Whether the record continues a connection that has an earlier record. */
  readonly isResume?: boolean
  /** Why the upstream response is missing or incomplete. */
  readonly reason?: string | undefined
  readonly requestId?: string | undefined
  /** Whether the client supplied the request id. Only logged if true. */
  readonly isRequestIdFromClient?: boolean | undefined
  readonly traceId?: string | undefined
  readonly requestHeaders: Readonly<RawHeaders>
  readonly responseHeaders: Readonly<RawHeaders>
}

export interface AccessLogOptions {
  readonly disable: boolean
  /** The level for ordinary requests. Server errors are logged at `warn` or above. */
  readonly level: LogLevel
  /**
   * Maximum log line length. Longer lines are logged without headers, with the method, host and
   * path truncated, and with `"cut":true`.
   */
  readonly maxLineBytes: number
  readonly requestHeaders: HeaderFilter
  readonly responseHeaders: HeaderFilter
}

/** The length that strings are truncated to in an oversized line. */
const TRUNCATED_LENGTH = 64

/** The length that caller names and MCP call names are truncated to. */
const NAME_CHARACTERS_MAX = 256

const ENCODED_KEYS = {
  endpoint: new JsonFragment(',"endpoint":'),
  tenant: new JsonFragment(',"tenant":'),
  client: new JsonFragment(',"client":'),
  caller: new JsonFragment(',"caller":'),
  verifiedCaller: new JsonFragment(',"verified-caller":'),
  networkTarget: new JsonFragment(',"target":'),
  mcpMethod: new JsonFragment(',"mcp_method":'),
  mcpName: new JsonFragment(',"mcp_name":'),
  method: new JsonFragment('"request":{"method":'),
  host: new JsonFragment(',"host":'),
  path: new JsonFragment(',"path":'),
  proto: new JsonFragment(',"proto":'),
  status: new JsonFragment(',"status":'),
  duration: new JsonFragment(',"duration":'),
  requestBytes: new JsonFragment(',"bytes_in":'),
  responseBytes: new JsonFragment(',"bytes_out":'),
  upstream: new JsonFragment(',"upstream":'),
  attempts: new JsonFragment(',"attempts":'),
  resumed: new JsonFragment(',"resumed":true'),
  reason: new JsonFragment(',"reason":'),
  requestId: new JsonFragment(',"request_id":'),
  clientsId: new JsonFragment(',"request_id_from":"client"'),
  traceId: new JsonFragment(',"trace_id":'),
  requestHeaders: new JsonFragment(',"request_headers":'),
  responseHeaders: new JsonFragment(',"response_headers":'),
  end: new JsonFragment('}'),
  cut: new JsonFragment(',"cut":true'),
} as const

/**
 * The access log, with one compact line per request. Its JSON keys are a superset of the Go Piko's.
 */
export class AccessLog {
  private readonly logger: Logger
  private level: LogLevel
  private isDisabled: boolean
  private lineBytesMax: number
  private requestHeaders: HeaderLogFilter
  private responseHeaders: HeaderLogFilter
  private readonly json = new JsonByteWriter()

  constructor(logger: Logger, options: AccessLogOptions) {
    this.logger = logger
    this.level = options.level
    this.isDisabled = options.disable
    this.lineBytesMax = options.maxLineBytes
    this.requestHeaders = new HeaderLogFilter(options.requestHeaders)
    this.responseHeaders = new HeaderLogFilter(options.responseHeaders)
  }

  /** Changes the options for requests that finish from now on. */
  configure(options: AccessLogOptions): void {
    this.level = options.level
    this.isDisabled = options.disable
    this.lineBytesMax = options.maxLineBytes
    this.requestHeaders = new HeaderLogFilter(options.requestHeaders)
    this.responseHeaders = new HeaderLogFilter(options.responseHeaders)
  }

  /** Whether a request with this status would be logged. Check this before building a record. */
  isEnabled(status: number): boolean {
    return !this.isDisabled && this.logger.isEnabled(this.getLevel(status))
  }

  /**
   * Logs a request. The JSON is encoded by hand, because a general-purpose serializer would cost
   * more than proxying the request.
   */
  write(record: AccessRecord): void {
    const { json } = this
    if (this.logger.isText) return this.writeText(record)
    this.encode(record)
    if (json.byteLength > this.lineBytesMax) {
      this.encode(truncateRecord(record))
      json.appendFragment(ENCODED_KEYS.cut)
    }
    this.logger.writeEncoded(this.getLevel(record.status), 'request', json.bytes)
  }

  /** Writes the human-readable format: method, host, path and outcome, without headers. */
  private writeText(record: AccessRecord): void {
    const { endpointId, clientAddress, method, host, target, status, attempts = 1 } = record
    const { reason, durationMs } = record
    const destination =
      endpointId === undefined
        ? `host=${quoteIfNeeded(host)}`
        : `endpoint=${quoteIfNeeded(endpointId)}`
    const path = quoteIfNeeded(redactTarget(target).slice(0, this.lineBytesMax))
    const client = clientAddress === undefined ? '' : ` client=${quoteIfNeeded(clientAddress)}`
    const attemptsText = attempts < 2 ? '' : ` attempts=${attempts}`
    const reasonText =
      reason === undefined ? '' : ` reason=${escapeControls(JSON.stringify(reason))}`
    this.json.clear()
    this.json.text(
      `${destination} method=${quoteIfNeeded(method)} path=${path} status=${status} ` +
        `duration=${formatElapsed(durationMs)}${client}${formatCallFields(record)}` +
        `${attemptsText}${record.isResume === true ? ' resumed=true' : ''}${reasonText}`,
    )
    this.logger.writeEncoded(this.getLevel(status), 'request', this.json.bytes)
  }

  private encode(record: AccessRecord): void {
    const { json } = this
    json.clear()
    json.appendFragment(ENCODED_KEYS.method)
    json.appendString(record.method)
    this.appendStringField(ENCODED_KEYS.host, record.host)
    this.appendStringField(ENCODED_KEYS.path, redactTarget(record.target))
    this.appendStringField(ENCODED_KEYS.proto, record.proto)
    json.appendFragment(ENCODED_KEYS.status)
    json.appendInteger(record.status)
    this.appendStringField(ENCODED_KEYS.duration, formatElapsed(record.durationMs))
    json.appendFragment(ENCODED_KEYS.requestBytes)
    json.appendInteger(record.requestBytes)
    json.appendFragment(ENCODED_KEYS.responseBytes)
    json.appendInteger(record.responseBytes)
    this.encodeRoute(record)
    this.encodeCallFields(record)
    this.appendStringField(ENCODED_KEYS.requestId, record.requestId)
    if (record.isRequestIdFromClient === true) json.appendFragment(ENCODED_KEYS.clientsId)
    this.appendStringField(ENCODED_KEYS.traceId, record.traceId)
    this.encodeHeaders(record)
    json.appendFragment(ENCODED_KEYS.end)
    // These are outside `request`, so that one query finds both requests and connections.
    this.appendStringField(ENCODED_KEYS.networkTarget, record.networkTarget)
    this.appendStringField(ENCODED_KEYS.verifiedCaller, truncateName(record.verifiedCaller))
  }

  private encodeRoute(record: AccessRecord): void {
    const { attempts = 1 } = record
    this.appendStringField(ENCODED_KEYS.endpoint, record.endpointId)
    this.appendStringField(ENCODED_KEYS.tenant, record.tenantId)
    this.appendStringField(ENCODED_KEYS.client, record.clientAddress)
    this.appendStringField(ENCODED_KEYS.upstream, record.upstream)
    if (attempts > 1) {
      this.json.appendFragment(ENCODED_KEYS.attempts)
      this.json.appendInteger(attempts)
    }
    if (record.isResume === true) this.json.appendFragment(ENCODED_KEYS.resumed)
    this.appendStringField(ENCODED_KEYS.reason, record.reason)
  }

  private encodeCallFields(record: AccessRecord): void {
    this.appendStringField(ENCODED_KEYS.caller, truncateName(record.caller))
    const mcpMethod = headerValue(record.requestHeaders, 'mcp-method')
    if (mcpMethod === undefined) return
    this.appendStringField(ENCODED_KEYS.mcpMethod, truncateName(mcpMethod))
    this.appendStringField(
      ENCODED_KEYS.mcpName,
      truncateName(headerValue(record.requestHeaders, 'mcp-name')),
    )
  }

  private encodeHeaders({ requestHeaders, responseHeaders }: AccessRecord): void {
    const { json } = this
    if (this.requestHeaders.isEnabled) {
      json.appendFragment(ENCODED_KEYS.requestHeaders)
      this.requestHeaders.write(requestHeaders, json)
    }
    if (this.responseHeaders.isEnabled) {
      json.appendFragment(ENCODED_KEYS.responseHeaders)
      this.responseHeaders.write(responseHeaders, json)
    }
  }

  /** Appends a key and its string value, unless the value is undefined. */
  private appendStringField(key: JsonFragment, value: string | undefined): void {
    if (value === undefined) return
    this.json.appendFragment(key)
    this.json.appendString(value)
  }

  private getLevel(status: number): LogLevel {
    if (status < 500 || this.level === 'error') return this.level
    return 'warn'
  }
}

function truncateName(name: string | undefined): string | undefined {
  return name === '' ? undefined : name?.slice(0, NAME_CHARACTERS_MAX)
}

function formatCallFields(record: AccessRecord): string {
  const { caller, verifiedCaller, networkTarget, requestHeaders } = record
  const getMcpHeader = (name: string): string | undefined => headerValue(requestHeaders, name)
  const values = {
    target: networkTarget,
    caller,
    'verified-caller': verifiedCaller,
    mcp_method: getMcpHeader('mcp-method'),
    mcp_name: getMcpHeader('mcp-name'),
  }
  let text = ''
  for (const [key, value] of Object.entries(values)) {
    const name = truncateName(value)
    if (name !== undefined) text += ` ${key}=${quoteIfNeeded(name)}`
  }
  return text
}

/** Shrinks an oversized record by dropping its headers and truncating long strings. */
function truncateRecord(record: AccessRecord): AccessRecord {
  const { method, host, target } = record
  return {
    ...record,
    method: method.slice(0, TRUNCATED_LENGTH),
    host: host.slice(0, TRUNCATED_LENGTH),
    target: redactTarget(target).slice(0, TRUNCATED_LENGTH),
    requestHeaders: [],
    responseHeaders: [],
  }
}

import { type Fields, fieldValue } from '../http/fields.ts'
import { formatElapsed } from '../std/duration.ts'
import { FieldSelection, type HeaderFilter, withoutQuery } from './field-selection.ts'
import { JsonBytes } from './json-bytes.ts'
import type { Logger, LogLevel } from './logger.ts'
import { plainText } from './text-line.ts'
import { escapeControls } from '../std/terminal-text.ts'

/** The values of a finished request that are logged. Optional ones are logged if they are known. */
export interface AccessRecord {
  readonly endpointId?: string | undefined
  readonly tenantId?: string | undefined
  readonly clientAddress?: string | undefined
  /** The name of who sent the request. */
  readonly caller?: string | undefined
  readonly method: string
  readonly host: string
  /** May have a query, which is not logged because it may hold secrets. */
  readonly target: string
  /** `HTTP/1.1` */
  readonly proto: string
  readonly status: number
  readonly durationMs: number
  /** Bytes of the request, head and body. */
  readonly requestBytes: number
  /** Bytes of the response's body. */
  readonly responseBytes: number
  /** The upstream that got the request last. */
  readonly upstream?: string | undefined
  /** How many upstreams the request was sent to; logged when more than one. */
  readonly attempts?: number
  /** Why there is no upstream response, or only a part of one. */
  readonly reason?: string | undefined
  readonly requestId?: string | undefined
  /** Whether the id came with the request; logged if so. */
  readonly isClientsId?: boolean | undefined
  readonly traceId?: string | undefined
  readonly requestFields: Readonly<Fields>
  readonly responseFields: Readonly<Fields>
}

export interface AccessLogOptions {
  readonly disable: boolean
  /** The level of ordinary requests; server errors are logged at least as warnings. */
  readonly level: LogLevel
  /** A longer line keeps method, host, path and status only, and says that it was cut. */
  readonly maxLineBytes: number
  readonly requestHeaders: HeaderFilter
  readonly responseHeaders: HeaderFilter
}

/** The length to which texts in a line that is too long are cut. */
const CUT_CHARACTERS = 64

/** The length to which the names of callers and of calls of MCP are cut. */
const NAME_CHARACTERS_MAX = 256

const KEYS = {
  endpoint: Buffer.from(',"endpoint":'),
  tenant: Buffer.from(',"tenant":'),
  client: Buffer.from(',"client":'),
  caller: Buffer.from(',"caller":'),
  mcpMethod: Buffer.from(',"mcp_method":'),
  mcpName: Buffer.from(',"mcp_name":'),
  method: Buffer.from('"request":{"method":'),
  host: Buffer.from(',"host":'),
  path: Buffer.from(',"path":'),
  proto: Buffer.from(',"proto":'),
  status: Buffer.from(',"status":'),
  duration: Buffer.from(',"duration":'),
  requestBytes: Buffer.from(',"bytes_in":'),
  responseBytes: Buffer.from(',"bytes_out":'),
  upstream: Buffer.from(',"upstream":'),
  attempts: Buffer.from(',"attempts":'),
  reason: Buffer.from(',"reason":'),
  requestId: Buffer.from(',"request_id":'),
  clientsId: Buffer.from(',"request_id_from":"client"'),
  traceId: Buffer.from(',"trace_id":'),
  requestHeaders: Buffer.from(',"request_headers":'),
  responseHeaders: Buffer.from(',"response_headers":'),
  end: Buffer.from('}'),
  cut: Buffer.from(',"cut":true'),
} as const

/** Writes one compact line per request; its keys are those of the Go Piko, and more. */
export class AccessLog {
  private readonly logger: Logger
  private level: LogLevel
  private disabled: boolean
  private lineBytesMax: number
  private requestFields: FieldSelection
  private responseFields: FieldSelection
  private readonly json = new JsonBytes()

  constructor(logger: Logger, options: AccessLogOptions) {
    this.logger = logger
    this.level = options.level
    this.disabled = options.disable
    this.lineBytesMax = options.maxLineBytes
    this.requestFields = new FieldSelection(options.requestHeaders)
    this.responseFields = new FieldSelection(options.responseHeaders)
  }

  /** Changes the options for requests that end from now on. */
  configure(options: AccessLogOptions): void {
    this.level = options.level
    this.disabled = options.disable
    this.lineBytesMax = options.maxLineBytes
    this.requestFields = new FieldSelection(options.requestHeaders)
    this.responseFields = new FieldSelection(options.responseHeaders)
  }

  /** Whether a request with this status is logged: call it before building a record. */
  isEnabled(status: number): boolean {
    return !this.disabled && this.logger.isEnabled(this.levelOf(status))
  }

  /** Encoded by hand: with a general serializer the line would cost more than the proxying. */
  write(record: AccessRecord): void {
    const { json } = this
    if (this.logger.isText) return this.writeText(record)
    this.encode(record)
    if (json.byteLength > this.lineBytesMax) {
      this.encode(withoutFields(record))
      json.raw(KEYS.cut)
    }
    this.logger.writeEncoded(this.levelOf(record.status), 'request', json.bytes)
  }

  /** Text for people: method, host, path and outcome, without header fields. */
  private writeText(record: AccessRecord): void {
    const { endpointId, clientAddress, method, host, target, status, attempts = 1 } = record
    const { reason, durationMs } = record
    const place =
      endpointId === undefined ? `host=${plainText(host)}` : `endpoint=${plainText(endpointId)}`
    const path = plainText(withoutQuery(target).slice(0, this.lineBytesMax))
    const client = clientAddress === undefined ? '' : ` client=${plainText(clientAddress)}`
    const tries = attempts < 2 ? '' : ` attempts=${attempts}`
    const why = reason === undefined ? '' : ` reason=${escapeControls(JSON.stringify(reason))}`
    this.json.clear()
    this.json.text(
      `${place} method=${plainText(method)} path=${path} status=${status} ` +
        `duration=${formatElapsed(durationMs)}${client}${callText(record)}${tries}${why}`,
    )
    this.logger.writeEncoded(this.levelOf(status), 'request', this.json.bytes)
  }

  private encode(record: AccessRecord): void {
    const { json } = this
    json.clear()
    json.raw(KEYS.method)
    json.string(record.method)
    this.text(KEYS.host, record.host)
    this.text(KEYS.path, withoutQuery(record.target))
    this.text(KEYS.proto, record.proto)
    json.raw(KEYS.status)
    json.integer(record.status)
    this.text(KEYS.duration, formatElapsed(record.durationMs))
    json.raw(KEYS.requestBytes)
    json.integer(record.requestBytes)
    json.raw(KEYS.responseBytes)
    json.integer(record.responseBytes)
    this.encodeRoute(record)
    this.encodeCall(record)
    this.text(KEYS.requestId, record.requestId)
    if (record.isClientsId === true) json.raw(KEYS.clientsId)
    this.text(KEYS.traceId, record.traceId)
    this.encodeFields(record)
    json.raw(KEYS.end)
  }

  private encodeRoute(record: AccessRecord): void {
    const { attempts = 1 } = record
    this.text(KEYS.endpoint, record.endpointId)
    this.text(KEYS.tenant, record.tenantId)
    this.text(KEYS.client, record.clientAddress)
    this.text(KEYS.upstream, record.upstream)
    if (attempts > 1) {
      this.json.raw(KEYS.attempts)
      this.json.integer(attempts)
    }
    this.text(KEYS.reason, record.reason)
  }

  private encodeCall(record: AccessRecord): void {
    this.text(KEYS.caller, nameOf(record.caller))
    const mcpMethod = fieldValue(record.requestFields, 'mcp-method')
    if (mcpMethod === undefined) return
    this.text(KEYS.mcpMethod, nameOf(mcpMethod))
    this.text(KEYS.mcpName, nameOf(fieldValue(record.requestFields, 'mcp-name')))
  }

  private encodeFields({ requestFields, responseFields }: AccessRecord): void {
    const { json } = this
    if (this.requestFields.isUsed) {
      json.raw(KEYS.requestHeaders)
      this.requestFields.write(requestFields, json)
    }
    if (this.responseFields.isUsed) {
      json.raw(KEYS.responseHeaders)
      this.responseFields.write(responseFields, json)
    }
  }

  /** A key with its value; nothing without a value. */
  private text(key: Uint8Array, value: string | undefined): void {
    if (value === undefined) return
    this.json.raw(key)
    this.json.string(value)
  }

  private levelOf(status: number): LogLevel {
    if (status < 500 || this.level === 'error') return this.level
    return 'warn'
  }
}

function nameOf(name: string | undefined): string | undefined {
  return name === '' ? undefined : name?.slice(0, NAME_CHARACTERS_MAX)
}

function callText({ caller, requestFields }: AccessRecord): string {
  const mcp = (name: string): string | undefined => fieldValue(requestFields, name)
  const values = { caller, mcp_method: mcp('mcp-method'), mcp_name: mcp('mcp-name') }
  let text = ''
  for (const [key, value] of Object.entries(values)) {
    const name = nameOf(value)
    if (name !== undefined) text += ` ${key}=${plainText(name)}`
  }
  return text
}

/** The record without what makes its line too long. */
function withoutFields(record: AccessRecord): AccessRecord {
  const { method, host, target } = record
  return {
    ...record,
    method: method.slice(0, CUT_CHARACTERS),
    host: host.slice(0, CUT_CHARACTERS),
    target: withoutQuery(target).slice(0, CUT_CHARACTERS),
    requestFields: [],
    responseFields: [],
  }
}

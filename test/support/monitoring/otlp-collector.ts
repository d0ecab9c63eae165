import { onTestFinished } from 'vitest'
import { HttpService } from '../http/http-service.ts'
import { decodeMessage, type MessageSchema } from './protobuf.ts'

/** A span as a collector sees it. */
export interface CollectedSpan {
  readonly traceId: string
  readonly spanId: string
  readonly parentId: string
  readonly name: string
  /** As in the schema: 2 is a server, 3 a client. */
  readonly kind: number
  readonly startNs: bigint
  readonly endNs: bigint
  readonly error: string | undefined
  readonly attributes: Readonly<Record<string, unknown>>
  /** The resource attributes of the sender. */
  readonly resource: Readonly<Record<string, unknown>>
}

// github.com/open-telemetry/opentelemetry-proto: common.proto, resource.proto and trace.proto, v1.
const VALUE: MessageSchema = {
  1: ['string', 'string'],
  2: ['bool', 'varint'],
  3: ['int', 'varint'],
  4: ['double', 'double'],
}
const KEY_VALUE: MessageSchema = { 1: ['key', 'string'], 2: ['value', () => VALUE] }
const RESOURCE: MessageSchema = { 1: ['attributes[]', () => KEY_VALUE], 2: ['dropped', 'varint'] }
const SCOPE: MessageSchema = { 1: ['name', 'string'], 2: ['version', 'string'] }
const STATUS: MessageSchema = { 2: ['message', 'string'], 3: ['code', 'varint'] }
const SPAN: MessageSchema = {
  1: ['traceId', 'hex'],
  2: ['spanId', 'hex'],
  3: ['traceState', 'string'],
  4: ['parentId', 'hex'],
  5: ['name', 'string'],
  6: ['kind', 'varint'],
  7: ['startNs', 'fixed64'],
  8: ['endNs', 'fixed64'],
  9: ['attributes[]', () => KEY_VALUE],
  10: ['droppedAttributes', 'varint'],
  12: ['droppedEvents', 'varint'],
  14: ['droppedLinks', 'varint'],
  15: ['status', () => STATUS],
  16: ['flags', 'fixed32'],
}
const SCOPE_SPANS: MessageSchema = { 1: ['scope', () => SCOPE], 2: ['spans[]', () => SPAN] }
const RESOURCE_SPANS: MessageSchema = {
  1: ['resource', () => RESOURCE],
  2: ['scopes[]', () => SCOPE_SPANS],
}
const REQUEST: MessageSchema = { 1: ['resources[]', () => RESOURCE_SPANS] }

interface Attribute {
  readonly key: string
  readonly value: Readonly<Record<string, unknown>>
}

/** Receives spans over OTLP/HTTP, and validates them against the published schema. */
export class OtlpCollector {
  readonly spans: CollectedSpan[] = []
  /** One entry for each request. */
  readonly headers: Readonly<Record<string, unknown>>[] = []
  private service: HttpService | undefined

  /** Starts a collector. Closed after the test. */
  static async start(): Promise<OtlpCollector> {
    const collector = new OtlpCollector()
    const service = await HttpService.start((request, response) => {
      const parts: Buffer[] = []
      request.on('data', (part: Buffer) => parts.push(part))
      request.on('end', () => {
        collector.headers.push(request.headers)
        const isWanted = request.url === '/v1/traces' && request.method === 'POST'
        if (isWanted) collector.take(Buffer.concat(parts))
        response.writeHead(isWanted ? 200 : 404).end()
      })
    })
    collector.service = service
    onTestFinished(async () => service.close())
    return collector
  }

  get url(): string {
    return `http://127.0.0.1:${this.service?.port}`
  }

  /** Returns the spans with this name, sorted by start time. */
  named(name: string): CollectedSpan[] {
    return this.spans.filter((span) => span.name === name).toSorted(byStart)
  }

  private take(body: Buffer): void {
    this.spans.push(...decodeSpans(body))
  }
}

/** The spans of an `ExportTraceServiceRequest`. */
export function decodeSpans(body: Uint8Array): CollectedSpan[] {
  type Decoded = {
    resources: {
      resource: { attributes?: Attribute[] }
      scopes: { spans: DecodedSpan[] }[]
    }[]
  }
  const { resources } = decodeMessage(Buffer.from(body), REQUEST) as unknown as Decoded
  return resources.flatMap(({ resource, scopes }) =>
    scopes
      .flatMap(({ spans }) => spans)
      .map(({ traceId, spanId, parentId = '', name, kind, startNs, endNs, ...span }) => ({
        traceId,
        spanId,
        parentId,
        name,
        kind,
        startNs,
        endNs,
        error: span.status?.code === 2 ? (span.status.message ?? '') : undefined,
        attributes: valuesOf(span.attributes),
        resource: valuesOf(resource.attributes),
      })),
  )
}

interface DecodedSpan extends Omit<CollectedSpan, 'parentId' | 'attributes'> {
  readonly parentId?: string
  readonly attributes?: readonly Attribute[]
  readonly status?: Status
}

interface Status {
  readonly code?: number
  readonly message?: string
}

function byStart(a: CollectedSpan, b: CollectedSpan): number {
  return Number(a.startNs - b.startNs)
}

function valuesOf(attributes: readonly Attribute[] = []): Record<string, unknown> {
  return Object.fromEntries(attributes.map(({ key, value }) => [key, Object.values(value)[0]]))
}

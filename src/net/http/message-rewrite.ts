import { BodyDecoder } from '../../http1/body/body-decoder.ts'
import { requestBodyFraming } from '../../http1/body/body-framing.ts'
import type { Fields } from '../../http/fields.ts'
import { parseRequestHead, parseResponseHead } from '../../http1/head/head-parser.ts'
import { HeadReader } from '../../http1/head/head-reader.ts'
import { formatRequestHead, formatResponseHead } from '../../http1/head/head-writer.ts'
import { HttpViolation } from '../../http1/head/violation.ts'
import { wantsUpgrade, withoutHopByHop } from '../../http/hop-by-hop.ts'
import { mendResponseHead } from '../../http1/response-mending.ts'
import type { HeadRewrite } from './head-rewrite.ts'
import { decodeLatin1, encodeLatin1 } from './latin1.ts'

/** Nodes accept heads of up to 1 MiB and then add their own headers. */
const HEAD_BYTES_MAX = (1024 + 16) * 1024
const NOTHING = new Uint8Array(0)
const NO_READER = { data: (): void => {}, end: (): void => {} }

export interface RequestRewriteHandler {
  /** Receives the rewritten head. */
  head(bytes: Uint8Array): void
  /** Receives input that is forwarded unchanged. */
  data(bytes: Uint8Array): void
  /** Reports how many input bytes were consumed as part of the original head. */
  used(byteCount: number): void
  refused(reason: string): void
}

/**
 * Rewrites the head of a single request in a byte stream. Data after the request is forwarded only
 * after a 101, because a second request would bypass the rules.
 */
export class RequestRewrite {
  private readonly rewrite: HeadRewrite
  private readonly handler: RequestRewriteHandler
  private readonly heads = new HeadReader(HEAD_BYTES_MAX, decodeLatin1)
  private body: BodyDecoder | undefined
  /** Data held back after the request, at most one flow-control window. Undefined after a 101. */
  private after: Uint8Array[] | undefined = []
  private isUpgrade = false
  /** The original request headers, before rewriting. */
  fields: Fields = []

  constructor(rewrite: HeadRewrite, handler: RequestRewriteHandler) {
    this.rewrite = rewrite
    this.handler = handler
  }

  push(bytes: Uint8Array): void {
    const { body, after, handler } = this
    if (body === undefined) return this.readHead(bytes)
    const end = after === undefined ? bytes.length : body.push(bytes)
    if (body.violation !== undefined) return this.refuse(body.violation)
    if (end > 0) handler.data(bytes.subarray(0, end))
    if (end < bytes.length) after?.push(bytes.subarray(end))
  }

  /** The service has sent a 101. */
  switched(): void {
    if (!this.isUpgrade) return
    const { after = [] } = this
    this.after = undefined
    for (const bytes of after) this.handler.data(bytes)
  }

  private readHead(bytes: Uint8Array): void {
    const progress = this.heads.push(bytes)
    if (progress.kind === 'violation') return this.refuse(progress.violation)
    if (progress.kind === 'more') return this.handler.used(bytes.length)
    this.handler.used(bytes.length - progress.rest.length)
    const head = parseRequestHead(progress.text)
    if (head instanceof HttpViolation) return this.refuse(head)
    const framing = requestBodyFraming(head)
    if (framing instanceof HttpViolation) return this.refuse(framing)
    const upgrade = wantsUpgrade(head.fields)
    const fields = this.rewrite.request(head.method, withoutHopByHop(head.fields))
    if (framing.kind === 'chunked') fields.push('Transfer-Encoding', 'chunked')
    if (upgrade === undefined) fields.push('Connection', 'close')
    else fields.push('Connection', 'Upgrade', 'Upgrade', upgrade)
    this.fields = head.fields
    this.isUpgrade = upgrade !== undefined
    this.body = new BodyDecoder(framing, NO_READER, {
      decodeLatin1,
      trailerBytesMax: HEAD_BYTES_MAX,
    })
    this.handler.head(encodeLatin1(formatRequestHead({ ...head, fields })))
    this.push(progress.rest)
  }

  private refuse({ message }: HttpViolation): void {
    this.handler.refused(`request refused: ${message}`)
  }
}

export interface ResponseRewriteHandler {
  switched(): void
  refused(reason: string): void
}

/** Rewrites the final head of a single response in a byte stream. */
export class ResponseRewrite {
  private readonly rewrite: (fields: Fields) => Fields
  private readonly handler: ResponseRewriteHandler
  /** Undefined after the final head. */
  private heads: HeadReader | undefined = new HeadReader(HEAD_BYTES_MAX, decodeLatin1, true)

  constructor(rewrite: (fields: Fields) => Fields, handler: ResponseRewriteHandler) {
    this.rewrite = rewrite
    this.handler = handler
  }

  /** Returns the bytes to forward. */
  push(bytes: Uint8Array): Uint8Array {
    const passed: Uint8Array[] = []
    let rest = bytes
    while (this.heads !== undefined && rest.length > 0)
      rest = this.readHead(this.heads, rest, passed)
    return passed.length === 0 ? rest : Buffer.concat([...passed, rest])
  }

  /** Appends the head to `output` if it is complete. Returns the bytes after it. */
  private readHead(heads: HeadReader, bytes: Uint8Array, passed: Uint8Array[]): Uint8Array {
    const progress = heads.push(bytes)
    if (progress.kind === 'more') return NOTHING
    if (progress.kind === 'violation') return this.refuse(progress.violation)
    const { text = progress.text, after } = mendResponseHead(progress.text) ?? {}
    const head = parseResponseHead(text)
    if (head instanceof HttpViolation) return this.refuse(head)
    const isFinal = head.status >= 200 || head.status === 101
    const fields = isFinal ? this.rewrite(head.fields) : head.fields
    passed.push(encodeLatin1(formatResponseHead({ ...head, fields })))
    if (isFinal) this.heads = undefined
    else heads.reset()
    if (head.status === 101) this.handler.switched()
    return after === undefined ? progress.rest : Buffer.concat([encodeLatin1(after), progress.rest])
  }

  private refuse({ message }: HttpViolation): Uint8Array {
    this.handler.refused(`response of the service refused: ${message}`)
    return NOTHING
  }
}

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { Ajv2020, type ValidateFunction } from 'ajv/dist/2020.js'
import formats from 'ajv-formats'
import type { RunningServer } from '../piko/piko.ts'

interface ApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, OperationJson>>>>
}

interface OperationJson {
  readonly operationId: string
  readonly requestBody?: object
  readonly responses: { readonly 200: { readonly content: Readonly<Record<string, object>> } }
}

export interface ApiCall {
  /** The path parameters. */
  readonly params?: Readonly<Record<string, string>>
  readonly query?: Readonly<Record<string, string>>
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
}

export interface ApiResult {
  readonly status: number
  readonly body: unknown
}

const document = JSON.parse(readFileSync('docs/reference/openapi.json', 'utf8')) as ApiDocument

const operations = new Map(
  Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => [
      operation.operationId,
      { path, method: method.toUpperCase(), operation },
    ]),
  ),
)

export const OPERATION_IDS: readonly string[] = [...operations.keys()]

const ajv = new Ajv2020({ strict: false, allErrors: true })
formats.default(ajv)
ajv.addSchema(strict({ $id: 'api', ...document }))

/** Makes a schema reject unlisted properties, since every response property must be documented. */
function strict(schema: object): object {
  const parts = Object.entries(schema).map(([name, part]: [string, unknown]) => [
    name,
    typeof part === 'object' && part !== null && !Array.isArray(part) ? strict(part) : part,
  ])
  const isClosed = 'properties' in schema && !('additionalProperties' in schema)
  return { ...Object.fromEntries(parts), ...(isClosed && { additionalProperties: false }) }
}

/** Validates a response against the OpenAPI document. */
function schemaAt(path: readonly string[]): ValidateFunction {
  const pointer = path.map((part) => part.replaceAll('~', '~0').replaceAll('/', '~1'))
  const validate = ajv.getSchema(`api#/${pointer.map(encodeURIComponent).join('/')}`)
  assert(validate !== undefined, `the document has ${path.join(' ')}`)
  return validate
}

/** Calls operations as the OpenAPI document describes them, and checks each response against it. */
export class ApiClient {
  private readonly base: string
  private readonly headers: Readonly<Record<string, string>>
  /** The operations that responded with a result. */
  readonly called = new Set<string>()
  /** The value that a reconnecting client sends as `Last-Event-ID`. */
  lastEventId = ''

  constructor(node: RunningServer, headers: Readonly<Record<string, string>> = {}) {
    this.base = `http://127.0.0.1:${node.addresses.admin.port}/api/v1`
    this.headers = headers
  }

  async call(id: string, call: ApiCall = {}): Promise<ApiResult> {
    const response = await this.send(id, call)
    const body: unknown = JSON.parse(await response.text())
    this.check(id, response.status, body)
    return { status: response.status, body }
  }

  /** The result of an operation that has to succeed. */
  async get<Result = Record<string, unknown>>(id: string, call: ApiCall = {}): Promise<Result> {
    const { status, body } = await this.call(id, call)
    assert.equal(status, 200, `${id}: ${JSON.stringify(body)}`)
    return body as Result
  }

  /** Opens a stream and yields the data of its events, each of which is checked. */
  async *events<Data = Record<string, unknown>>(
    id: string,
    call: ApiCall = {},
  ): AsyncGenerator<Data, void> {
    const response = await this.send(id, call)
    assert.equal(response.status, 200, id)
    let text = ''
    for await (const chunk of response.body ?? []) {
      text += Buffer.from(chunk as Uint8Array).toString()
      const parts = text.split('\n\n')
      text = parts.pop() ?? ''
      for (const part of parts) {
        const [, json] = /^data: (.*)$/m.exec(part) ?? []
        if (json === undefined) continue
        const data: unknown = JSON.parse(json)
        this.check(id, 200, data, 'text/event-stream')
        this.lastEventId = /^id: (.*)$/m.exec(part)?.[1] ?? ''
        yield data as Data
      }
    }
  }

  private async send(id: string, { params = {}, query, body, headers }: ApiCall) {
    const { path, method, operation } = operations.get(id) as NonNullable<
      ReturnType<typeof operations.get>
    >
    const filled = path.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
      encodeURIComponent(params[name] as string),
    )
    const url = `${this.base}${filled}?${new URLSearchParams(query).toString()}`
    const hasBody = operation.requestBody !== undefined
    return fetch(url, {
      method,
      headers: {
        ...(hasBody && { 'content-type': 'application/json' }),
        ...this.headers,
        ...headers,
      },
      ...(hasBody && { body: JSON.stringify(body ?? {}) }),
    })
  }

  private check(id: string, status: number, body: unknown, type = 'application/json'): void {
    const { path, method } = operations.get(id) as { path: string; method: string }
    const place = ['paths', path, method.toLowerCase(), 'responses', '200', 'content']
    const error = ['components', 'responses', 'Error', 'content']
    const validate = schemaAt([...(status === 200 ? place : error), type, 'schema'])
    const isValid = validate(body)
    assert(isValid, `${id}: ${ajv.errorsText(validate.errors)} in ${JSON.stringify(body)}`)
    if (status === 200) this.called.add(id)
  }
}

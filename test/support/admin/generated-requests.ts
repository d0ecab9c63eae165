import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request as httpRequest } from 'node:http'
import { seededRandom } from '#std/prng.ts'

/** Requests for every operation that is not a GET, generated from the OpenAPI document alone. */

const document = JSON.parse(readFileSync('docs/reference/openapi.json', 'utf8'))

const resolved = (schema) =>
  schema.$ref === undefined ? schema : document.components.schemas[schema.$ref.split('/').at(-1)]

function parametersIn(place, { parameters = [] }) {
  const found = parameters.filter((parameter) => parameter.in === place)
  return {
    type: 'object',
    properties: Object.fromEntries(found.map(({ name, schema }) => [name, schema])),
    required: found.filter(({ required }) => required).map(({ name }) => name),
  }
}

const OPERATIONS = Object.entries(document.paths).flatMap(([path, methods]) =>
  Object.entries(methods).map(([method, operation]) => {
    const body = operation.requestBody?.content['application/json'].schema ?? { type: 'object' }
    const [params, query] = [parametersIn('path', operation), parametersIn('query', operation)]
    const properties = { params, query, body }
    return {
      id: operation.operationId,
      method: method.toUpperCase(),
      path,
      isJson: 'application/json' in operation.responses[200].content,
      schema: { type: 'object', properties, required: Object.keys(properties) },
    }
  }),
)

export const CHANGING_OPERATIONS = OPERATIONS.filter(({ method }) => method !== 'GET')

/** The paths of the documents that can be read without any parameter. */
export const READING_PATHS = OPERATIONS.filter(
  ({ method, path, isJson }) => method === 'GET' && isJson && !path.includes('{'),
).map(({ path }) => path)

/** Stands for JSON that can be parsed, but that `JSON.stringify` cannot write. */
const raw = (json) => `<raw ${json}>`

const ODD_NUMBERS = [0, -1, 0.5, 2 ** 31, 2 ** 53 - 1, 2 ** 53, 8.64e15 + 1, 1e21, 1e308]
const RAW_NUMBERS = ['1e999', '-1e999', '-0'].map(raw)
const NESTED = [60, 10_000].map((depth) => raw('['.repeat(depth) + ']'.repeat(depth)))
const ODD_TIMES = ['9999-12-31T23:59:60.9999-23:59', '2999-01-01T00:00:00.0004Z', '2999-01-01']
const ODD_CHARACTERS = ['\ud800', '\udc00', '😀', ...'\0\n\u2028"\\%/* '.split('')]
const ODD_WORDS = ['', '__proto__', 'constructor', 'toJSON', 'checksum', '1', 'NaN', '1e400s']

/**
 * Generates simple requests, and mutations of those that were accepted. The only address in any
 * value is `localAddress`, a server that the test owns, so no request makes a node connect
 * elsewhere.
 */
export class RequestGenerator {
  /**
   * The node's records. Their keys are used as names, and their values where a schema allows
   * anything.
   */
  records = []
  /** A separate generator, because nodes in the test's process call `Math.random` at any time. */
  private readonly random = seededRandom(Math.random() * 2 ** 32)
  private readonly ownUrl: string
  private readonly localAddress: string

  constructor(ownAddress: string) {
    this.localAddress = ownAddress
    this.ownUrl = `http://${ownAddress}/`
  }

  plain({ schema }) {
    const request = this.value(schema, false)
    for (const name of Object.keys(request.params)) {
      if (this.records.length > 0 && this.random() < 0.7) request.params[name] = this.record().key
    }
    return request
  }

  /** Returns one of these requests with one property replaced or added. */
  varied(operation, requests) {
    const request = this.pick(requests)
    const isElsewhere = this.random() < 0.5
    const { params } = isElsewhere ? this.plain(operation) : request
    // A record is imported only once.
    const { records } = request.body
    const body = records ? { ...request.body, records: [this.newRecord(false)] } : request.body
    return this.vary(operation.schema, { ...request, params, body })
  }

  private pick(items) {
    return items[Math.floor(this.random() * items.length)]
  }

  private digits(count, base) {
    return Array.from({ length: count }, () =>
      Math.floor(this.random() * base).toString(base),
    ).join('')
  }

  /** All kinds are equally likely, however few records they have. */
  private record() {
    const kind = this.pick([...new Set(this.records.map((one) => one.kind))])
    return this.pick(this.records.filter((one) => one.kind === kind))
  }

  private newRecord(isOdd) {
    return { ...this.record(), key: this.text({}, isOdd) }
  }

  private vary(given, value) {
    const schema = resolved(given)
    if (typeof value !== 'object' || value === null) return this.value(schema, this.random() < 0.7)
    if (Array.isArray(value)) {
      if (value.length === 0) return this.value(schema, true)
      const index = this.pick([...value.keys()])
      return value.with(index, this.vary(schema.items ?? {}, value[index]))
    }
    const known = Object.keys(schema.properties ?? {})
    const names = schema.properties ? known : [...Object.keys(value), this.text({}, true)]
    // Most properties of a request are in its body, and most properties of a record are in its
    // value.
    const main = names.find((name) => ['body', 'records', 'value'].includes(name))
    const name = main !== undefined && this.random() < 0.6 ? main : this.pick(names)
    if (name === undefined) return value
    const inner = schema.properties?.[name] ?? (schema.additionalProperties || {})
    return {
      ...value,
      [name]: this.vary(inner, Object.hasOwn(value, name) ? value[name] : undefined),
    }
  }

  private value(given, isOdd) {
    const schema = resolved(given)
    const { type, minimum = 0, maximum = 1_000 } = schema
    if (schema.enum !== undefined) return this.pick(schema.enum)
    if (type === 'boolean') return this.random() < 0.5
    if (type === 'string') return this.text(schema, isOdd)
    if (type === 'object') return this.object(schema, isOdd)
    if (type === 'array') {
      const length = isOdd ? this.pick([0, 1, 3]) : 1
      return Array.from({ length }, () => this.value(schema.items, isOdd))
    }
    const number = this.pick([minimum, maximum, ...(isOdd ? [...ODD_NUMBERS, ...RAW_NUMBERS] : [])])
    if (type !== undefined) return number
    const others = [Date.now() + 3_600_000.5, this.text({}, isOdd), null, {}]
    return this.pick([number, ...others, ...RAW_NUMBERS, ...NESTED])
  }

  private object({ properties, required = [], additionalProperties: member }, isOdd) {
    if (properties !== undefined) {
      const share = 1 / (1 + Object.keys(properties).length)
      const members = Object.entries(properties)
        .filter(([name]) => required.includes(name) || this.random() < share)
        .map(([name, schema]) => [name, this.value(schema, isOdd && this.random() < 0.3)])
      return Object.fromEntries(members)
    }
    if (typeof member !== 'object') return {}
    if (member.type !== undefined) return { [this.text({}, isOdd)]: this.value(member, isOdd) }
    return this.newRecord(isOdd)
  }

  private text({ format, pattern, maxLength = 70_000 }, isOdd) {
    if (format === 'date-time') return isOdd ? this.pick(ODD_TIMES) : '2999-01-01T00:00:00Z'
    if (pattern !== undefined && new RegExp(pattern, 'u').test(this.ownUrl)) return this.ownUrl
    const name = `n${this.digits(5, 36)}`
    if (!isOdd) {
      const plain = [name, name, this.digits(32, 16), '90s', '10/s', this.localAddress, this.ownUrl]
      const fitting = plain.filter((text) => new RegExp(pattern ?? '', 'u').test(text))
      return this.pick(fitting) ?? name
    }
    const duration = `${this.digits(this.pick([1, 2, 4, 20]), 10)}.${this.digits(6, 10)}`
    return this.pick([
      `${duration}${this.pick(['ns', 'us', 'ms', 's', 'm', 'h', 'd'])}`,
      `1m${this.digits(1, 10)}.${this.digits(5, 10)}1s`,
      `${name}${this.pick(ODD_CHARACTERS)}`,
      `${this.pick(ODD_CHARACTERS)}${name}`,
      name.padEnd(maxLength, this.pick(['x', ...ODD_CHARACTERS])),
      this.pick(ODD_WORDS),
    ])
  }
}

/** A URL cannot contain a lone surrogate, and request headers have a size limit. */
const encoded = (value) => encodeURIComponent(Buffer.from(String(value).slice(0, 600)).toString())

/** Sends a generated request. Its values need not fit the schemas. */
export async function sendGenerated({ port }, { method, path }, { params, query = {}, body } = {}) {
  const filled = path.replaceAll(/\{(\w+)\}/g, (_, name) => encoded(params[name]))
  const search = Object.entries(query).map(([name, value]) => `${name}=${encoded(value)}`)
  const json = (JSON.stringify(body) ?? '').replaceAll(/"<raw ([^>]*)>"/g, '$1')
  const headers = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(json) }
  const target = `/api/v1${filled}?${search.join('&')}`
  const sent = httpRequest({ host: '127.0.0.1', port, method, path: target, headers }).end(json)
  const [response] = await once(sent, 'response')
  return { status: response.statusCode, text: String(Buffer.concat(await response.toArray())) }
}

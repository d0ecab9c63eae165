import { API_PREFIX } from './api-routes.ts'
import type { Scope, DescribedOperation } from './operation.ts'
import { object, text, type JsonSchema, type Members } from './schema.ts'

type Json = Readonly<Record<string, unknown>>

const SCOPES: Readonly<Record<Scope, string>> = {
  read: 'Requires a token with read access if `admin.auth` is configured.',
  local:
    'Requires a token with read access. If `admin.auth` is not configured, only clients on ' +
      "the node's machine may call it, and `admin.bind_addr` must be a loopback address.",
  write:
    'Requires a token with the claim `piko.admin: write`, and is recorded in the audit log. ' +
      "If `admin.auth` is not configured, only clients on the node's machine may call it, and " +
      '`admin.bind_addr` must be a loopback address.',
}

const errorSchema = object('Error', 'Describes why a request was rejected.', {
  error: text('What went wrong and how to fix it.'),
})

/** Builds the OpenAPI 3.1 document for the operations. */
export function openApiDocument(operations: readonly DescribedOperation[]): Json {
  const components = new Components()
  const paths: Record<string, Record<string, Json>> = {}
  for (const operation of operations) {
    const path = (paths[operation.path] ??= {})
    path[operation.method.toLowerCase()] = operationJson(operation, components)
  }
  const errors = { 'application/json': { schema: components.refer(errorSchema.json) } }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Piko',
      version: 'v1',
      description:
        'The Piko admin API. Any node answers for the whole cluster. New properties may be ' +
          'added to responses, but existing properties keep their meaning.',
      license: { name: 'MIT', identifier: 'MIT' },
    },
    servers: [
      {
        url: `http://localhost:8002${API_PREFIX}`,
        description: 'The admin port of a node on this machine.',
      },
    ],
    security: [{ token: [] }, {}],
    paths,
    components: {
      securitySchemes: { token: { type: 'http', scheme: 'bearer', bearerFormat: 'JWT' } },
      responses: { Error: { description: 'The request was rejected.', content: errors } },
      schemas: components.schemas,
    },
  }
}

function operationJson(operation: DescribedOperation, components: Components): Json {
  const { id, scope, summary, description, params = {}, query = {}, body, response } = operation
  const type = operation.isStream ? 'text/event-stream' : 'application/json'
  const about = operation.isStream
    ? 'Server-sent events. The data of each event is JSON matching this schema.'
    : (response.json.description ?? summary)
  return {
    operationId: id,
    summary,
    description: [description, SCOPES[scope]].filter((part) => part !== undefined).join('\n\n'),
    parameters: [...parametersJson(params, 'path'), ...parametersJson(query, 'query')],
    ...((body !== undefined || scope === 'write') && {
      requestBody: {
        required: true,
        content: {
          'application/json': { schema: components.refer(body?.json ?? { type: 'object' }) },
        },
      },
    }),
    responses: {
      200: { description: about, content: { [type]: { schema: components.refer(response.json) } } },
      default: { $ref: '#/components/responses/Error' },
    },
  }
}

function parametersJson(members: Members, place: 'path' | 'query'): Json[] {
  return Object.entries(members).map(([name, { json, isOptional }]) => {
    const { description, ...schema } = json
    const isRequired = place === 'path' || (isOptional !== true && json.default === undefined)
    return {
      name,
      in: place,
      description,
      required: isRequired,
      schema,
      explode: json.type === 'array' ? false : undefined,
    }
  })
}

/**
 * Collects titled schemas as reusable OpenAPI components. They allow additional properties, because
 * later versions may add properties to a response.
 */
class Components {
  readonly schemas: Record<string, Json> = {}

  /** Returns the schema with every titled subschema replaced by a `$ref`. */
  refer(schema: JsonSchema): Json {
    const { title, additionalProperties, ...rest } = schema
    const { items, properties } = rest
    const whole = {
      ...rest,
      ...(items !== undefined && { items: this.refer(items) }),
      ...(typeof additionalProperties === 'object' && {
        additionalProperties: this.refer(additionalProperties),
      }),
      ...(properties !== undefined && {
        properties: Object.fromEntries(
          Object.entries(properties).map(([name, member]) => [name, this.refer(member)]),
        ),
      }),
    }
    if (title === undefined) return whole
    this.schemas[title] = whole
    return { $ref: `#/components/schemas/${title}` }
  }
}

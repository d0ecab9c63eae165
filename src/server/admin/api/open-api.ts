import { API_ERROR_CODES } from '#core/protocol/api-error-codes.ts'
import { API_PREFIX } from './api-routes.ts'
import type { Scope, DescribedOperation } from './operation.ts'
import { object, stringEnum, text, type JsonSchema, type PropertySchemas } from './schema.ts'

type Json = Readonly<Record<string, unknown>>

const SCOPE_DESCRIPTIONS: Readonly<Record<Scope, string>> = {
  read: 'Requires a token with read access if `admin.auth` is configured.',
  local:
    'Requires a token with read access. If `admin.auth` is not configured, the client must ' +
    'instead be on the same machine as the node, and `admin.bind_addr` must be a loopback ' +
    'address.',
  write:
    'Requires a token with the claim `piko.admin: write`. Calls are recorded in the audit ' +
    'log. If `admin.auth` is not configured, the client must instead be on the same machine ' +
    'as the node, and `admin.bind_addr` must be a loopback address.',
}

const CODE_LIST = Object.entries(API_ERROR_CODES)
  .map(([code, [status, meaning]]) => `- \`${code}\` (${status}): ${meaning}`)
  .join('\n')

const errorSchema = object('Error', 'Describes why a request was rejected.', {
  code: stringEnum(
    'Identifies the error for programs. Later versions may add codes; handle an unknown one by ' +
      `its HTTP status.\n\n${CODE_LIST}`,
    Object.keys(API_ERROR_CODES),
  ),
  message: text('What went wrong and how to fix it, for people. The wording may change.'),
  error: text('The same text as `message`.'),
})

/** Builds the OpenAPI 3.1 document for the operations. */
export function buildOpenApiDocument(operations: readonly DescribedOperation[]): Json {
  const components = new SchemaComponents()
  const paths: Record<string, Record<string, Json>> = {}
  for (const operation of operations) {
    const path = (paths[operation.path] ??= {})
    path[operation.method.toLowerCase()] = buildOperation(operation, components)
  }
  const errorContent = { 'application/json': { schema: components.toReference(errorSchema.json) } }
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
      responses: { Error: { description: 'The request was rejected.', content: errorContent } },
      schemas: components.schemas,
    },
  }
}

function buildOperation(operation: DescribedOperation, components: SchemaComponents): Json {
  const { id, scope, summary, description, params = {}, query = {}, body, response } = operation
  const type = operation.isStream ? 'text/event-stream' : 'application/json'
  const responseDescription = operation.isStream
    ? 'Server-sent events. The data of each event is JSON matching this schema.'
    : (response.json.description ?? summary)
  return {
    operationId: id,
    summary,
    description: [description, SCOPE_DESCRIPTIONS[scope], describeAdminScope(operation)]
      .filter((part) => part !== undefined)
      .join('\n\n'),
    'x-piko-scope': getAdminScope(operation),
    'x-piko-tenant-tokens': acceptsBoundTokens(operation),
    parameters: [...buildParameters(params, 'path'), ...buildParameters(query, 'query')],
    ...((body !== undefined || scope === 'write') && {
      requestBody: {
        required: true,
        content: {
          'application/json': { schema: components.toReference(body?.json ?? { type: 'object' }) },
        },
      },
    }),
    responses: {
      200: {
        description: responseDescription,
        content: { [type]: { schema: components.toReference(response.json) } },
      },
      default: { $ref: '#/components/responses/Error' },
    },
  }
}

/** Returns the scope that a scoped admin token needs: `device:read`, `any` or `unscoped`. */
export function getAdminScope({ resource, scope }: DescribedOperation): string {
  if (resource === 'any' || resource === 'unscoped') return resource
  return `${resource}:${scope === 'write' ? 'write' : 'read'}`
}

export function acceptsBoundTokens({ resource, confinedBy }: DescribedOperation): boolean {
  return resource === 'any' || confinedBy !== undefined
}

function describeAdminScope(operation: DescribedOperation): string {
  if (operation.resource === 'unscoped') return 'Scoped admin tokens are rejected.'
  if (operation.resource === 'any') return 'Every scoped admin token is accepted.'
  const tenantClause = acceptsBoundTokens(operation) ? 'may be' : 'must not be'
  const scope = getAdminScope(operation)
  return `A scoped admin token needs \`${scope}\`, and ${tenantClause} limited to a tenant.`
}

function buildParameters(schemas: PropertySchemas, location: 'path' | 'query'): Json[] {
  return Object.entries(schemas).map(([name, { json, isOptional }]) => {
    const { description, ...schema } = json
    const isRequired = location === 'path' || (isOptional !== true && json.default === undefined)
    return {
      name,
      in: location,
      description,
      required: isRequired,
      schema,
      explode: json.type === 'array' ? false : undefined,
    }
  })
}

/**
 * Collects schemas that have a title as reusable OpenAPI components. The components allow
 * additional properties, because later versions may add properties to a response.
 */
class SchemaComponents {
  readonly schemas: Record<string, Json> = {}

  /** Returns the schema with every titled subschema replaced by a `$ref`. */
  toReference(schema: JsonSchema): Json {
    const { title, additionalProperties, ...rest } = schema
    const { items, properties } = rest
    const convertedSchema = {
      ...rest,
      ...(items !== undefined && { items: this.toReference(items) }),
      ...(typeof additionalProperties === 'object' && {
        additionalProperties: this.toReference(additionalProperties),
      }),
      ...(properties !== undefined && {
        properties: Object.fromEntries(
          Object.entries(properties).map(([name, property]) => [name, this.toReference(property)]),
        ),
      }),
    }
    if (title === undefined) return convertedSchema
    this.schemas[title] = convertedSchema
    return { $ref: `#/components/schemas/${title}` }
  }
}

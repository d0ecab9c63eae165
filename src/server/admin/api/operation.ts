import { type ApiError, toApiError } from './api-error.ts'
import type { EventStream } from './event-stream.ts'
import type {
  InputSchema,
  InputSchemas,
  PropertySchemas,
  InferProperties,
  Schema,
} from './schema.ts'
import type { ScopeRequirement } from './scoped-access.ts'

/**
 * The permission that an operation requires.
 *
 *     scope   with admin.auth                        without admin.auth
 *     read    a token with read access               any caller
 *     local   a token with read access               callers on this machine
 *     write   a token with `piko.admin: write`       callers on this machine
 *
 * A scoped admin token needs `<resource>:write` for `write`, and `<resource>:read` otherwise.
 */
export type Scope = 'read' | 'local' | 'write'

/** A request whose input has been validated against the operation's schemas. */
export interface ApiRequest<
  Params extends PropertySchemas = PropertySchemas,
  Query extends PropertySchemas = PropertySchemas,
  Body = unknown,
> {
  readonly params: InferProperties<Params>
  readonly query: InferProperties<Query>
  readonly body: Body
  /** Whether the caller may also use operations with the `write` scope. */
  readonly canWrite: boolean
  /** Whether the caller may also use operations with the `local` scope. */
  readonly canReadPrivate: boolean
  /** Whether the caller has a scoped admin token, which must never gain wider rights. */
  readonly isScoped: boolean
  /** The only tenant whose objects the caller may see and change. Undefined if it has no limit. */
  readonly boundTenantId: string | undefined
  /** The internal fingerprint of the key that signed the caller's token. Must never be shown. */
  readonly keyFingerprint: string | undefined
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal
}

/** The metadata of an operation, used for routing and for the OpenAPI document. */
export interface OperationMetadata<
  Params extends PropertySchemas,
  Query extends PropertySchemas,
  Body,
> extends ScopeRequirement {
  /** The unique `operationId`, which is also the method name in the generated client. */
  readonly id: string
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /**
   * Path relative to `/api/v1`. Each `{name}` placeholder is one of `params` and is never empty.
   */
  readonly path: string
  readonly scope: Scope
  /** A one-line description of the operation. */
  readonly summary: string
  readonly description?: string
  readonly params?: Params
  readonly query?: Query & InputSchemas
  /** Schema of the required JSON request body. */
  readonly body?: InputSchema<Body>
  /**
   * Returns the body properties to write to the audit log. The whole body is never logged, because
   * it may contain secrets.
   */
  auditFields?(body: Body): Readonly<Record<string, string>>
}

interface JsonOperationDefinition<
  Context,
  Params extends PropertySchemas,
  Query extends PropertySchemas,
  Body,
  Result,
> extends OperationMetadata<Params, Query, Body> {
  readonly response: Schema<Result>
  readonly respond: (
    context: Context,
    request: ApiRequest<Params, Query, Body>,
  ) => Result | ApiError | Promise<Result | ApiError>
}

interface StreamOperationDefinition<
  Context,
  Params extends PropertySchemas,
  Query extends PropertySchemas,
  Event,
> extends OperationMetadata<Params, Query, undefined> {
  /** Schema of each event's data. */
  readonly event: Schema<Event>
  /** Sends events until the stream closes. */
  readonly stream: (
    context: Context,
    request: ApiRequest<Params, Query, undefined>,
    events: EventStream<Event>,
  ) => ApiError | undefined
}

/** An operation as described in the OpenAPI document. */
export interface DescribedOperation extends OperationMetadata<
  PropertySchemas,
  PropertySchemas,
  unknown
> {
  readonly response: Schema
  /** Whether the response is a stream of server-sent events. */
  readonly isStream: boolean
}

/** An API operation. `Context` is the set of node services that the operation depends on. */
export interface Operation<in Context> extends DescribedOperation {
  readonly bind: (context: Context) => BoundOperation
}

/** An operation bound to the services of a running node. */
export interface BoundOperation extends DescribedOperation {
  readonly respond: (request: ApiRequest) => unknown
  readonly stream: (request: ApiRequest, events: EventStream<unknown>) => ApiError | undefined
}

/** Defines an operation that responds with a single JSON document. */
export function operation<
  Context,
  Result,
  Params extends PropertySchemas,
  Query extends PropertySchemas,
  Body,
>(definition: JsonOperationDefinition<Context, Params, Query, Body, Result>): Operation<Context> {
  const metadata = { ...definition, isStream: false }
  return {
    ...metadata,
    bind: (context) => ({
      ...metadata,
      respond: async (request) => {
        try {
          return await definition.respond(context, request as ApiRequest<Params, Query, Body>)
        } catch (error) {
          return toApiError(error)
        }
      },
      stream: () => undefined,
    }),
  }
}

/** Defines an operation that streams events (text/event-stream) until the client disconnects. */
export function eventOperation<
  Context,
  Event,
  Params extends PropertySchemas,
  Query extends PropertySchemas,
>(definition: StreamOperationDefinition<Context, Params, Query, Event>): Operation<Context> {
  const metadata = { ...definition, response: definition.event, isStream: true }
  return {
    ...metadata,
    bind: (context) => ({
      ...metadata,
      respond: () => undefined,
      stream: (request, events) =>
        definition.stream(context, request as ApiRequest<Params, Query, undefined>, events),
    }),
  }
}

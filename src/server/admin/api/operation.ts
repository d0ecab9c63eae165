import type { NodeFeature } from '../../../protocol/features.ts'
import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import { NodeCallError } from '../../rpc/node-calls.ts'
import { type RecordErrorCode, RecordError } from '../../records/record-set.ts'
import type { EventStream } from './event-stream.ts'
import type { Input, Inputs, Members, MembersOf, Schema } from './schema.ts'

/**
 * The permission that an operation requires.
 *
 *     scope   with admin.auth                        without admin.auth
 *     read    a token with read access               any caller
 *     local   a token with read access               callers on this machine
 *     write   a token with `piko.admin: write`       callers on this machine
 */
export type Scope = 'read' | 'local' | 'write'

/** A request whose input has been validated against the operation's schemas. */
export interface ApiRequest<
  Params extends Members = Members,
  Query extends Members = Members,
  Body = unknown,
> {
  readonly params: MembersOf<Params>
  readonly query: MembersOf<Query>
  readonly body: Body
  /** Whether the caller may also use operations with the `write` scope. */
  readonly mayWrite: boolean
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal
}

/** An operation's error result, with the HTTP status and error message of the response. */
export class ApiError {
  readonly status: number
  readonly error: string

  constructor(status: number, error: string) {
    this.status = status
    this.error = error
  }
}

/** The metadata of an operation, used for routing and for the OpenAPI document. */
export interface OperationFacts<Params extends Members, Query extends Members, Body> {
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
  readonly query?: Query & Inputs
  /** Schema of the required JSON request body. */
  readonly body?: Input<Body>
  /** Selects which parts of the body go into the audit log, since the body may contain secrets. */
  auditFields?(body: Body): Readonly<Record<string, string>>
}

interface Responding<
  Source,
  Params extends Members,
  Query extends Members,
  Body,
  Result,
> extends OperationFacts<Params, Query, Body> {
  readonly response: Schema<Result>
  readonly respond: (
    source: Source,
    request: ApiRequest<Params, Query, Body>,
  ) => Result | ApiError | Promise<Result | ApiError>
}

interface Streaming<
  Source,
  Params extends Members,
  Query extends Members,
  Event,
> extends OperationFacts<Params, Query, undefined> {
  /** Schema of each event's data. */
  readonly event: Schema<Event>
  /** Sends events until the stream closes. */
  readonly stream: (
    source: Source,
    request: ApiRequest<Params, Query, undefined>,
    events: EventStream<Event>,
  ) => ApiError | undefined
}

/** An operation as described in the OpenAPI document. */
export interface DescribedOperation extends OperationFacts<Members, Members, unknown> {
  readonly response: Schema
  /** Whether the response is a stream of server-sent events. */
  readonly isStream: boolean
}

/** An API operation. `Context` is the set of node services that the operation depends on. */
export interface Operation<in Source> extends DescribedOperation {
  readonly bind: (source: Source) => BoundOperation
}

/** An operation bound to the services of a running node. */
export interface BoundOperation extends DescribedOperation {
  readonly respond: (request: ApiRequest) => unknown
  readonly stream: (request: ApiRequest, events: EventStream<unknown>) => ApiError | undefined
}

/** Defines an operation that responds with a single JSON document. */
export function operation<Source, Result, Params extends Members, Query extends Members, Body>(
  facts: Responding<Source, Params, Query, Body, Result>,
): Operation<Source> {
  const described = { ...facts, isStream: false }
  return {
    ...described,
    bind: (source) => ({
      ...described,
      respond: async (request) => {
        try {
          return await facts.respond(source, request as ApiRequest<Params, Query, Body>)
        } catch (error) {
          return refusalOf(error)
        }
      },
      stream: () => undefined,
    }),
  }
}

/** Defines an operation that streams events (text/event-stream) until the client disconnects. */
export function eventOperation<Source, Event, Params extends Members, Query extends Members>(
  facts: Streaming<Source, Params, Query, Event>,
): Operation<Source> {
  const described = { ...facts, response: facts.event, isStream: true }
  return {
    ...described,
    bind: (source) => ({
      ...described,
      respond: () => undefined,
      stream: (request, events) =>
        facts.stream(source, request as ApiRequest<Params, Query, undefined>, events),
    }),
  }
}

const RECORD_STATUS = {
  'invalid-key': 400,
  'invalid-value': 400,
  'too-large': 413,
  'too-many': 507,
  'needs-secret': 409,
  'not-saved': 503,
  'not-confirmed': 503,
  'wrong-clock': 503,
  minority: 503,
} as const satisfies Record<RecordErrorCode, number>

/** Converts a failed record write or RPC to an ApiError. Rethrows any other error. */
function refusalOf(error: unknown): ApiError {
  if (error instanceof RecordError) return new ApiError(RECORD_STATUS[error.code], error.message)
  if (!(error instanceof NodeCallError)) throw error
  // `failed` means that the remote node responded with an error.
  return new ApiError(error.code === 'failed' ? 409 : 502, error.message)
}

/**
 * Returns an error if a reachable peer lacks `feature`. Guards writes that older nodes would
 * misinterpret.
 */
export function olderNodeError(
  table: ClusterTable,
  feature: NodeFeature,
  what: string,
): ApiError | undefined {
  for (const { id, status, features } of table.nodes()) {
    if (id === table.localNode.id || status !== 'reachable' || features.has(feature)) continue
    return new ApiError(409, `the node ${id} is too old for ${what}: upgrade all nodes first`)
  }
  return undefined
}

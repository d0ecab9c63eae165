import type { NodeFeature } from '../../../protocol/features.ts'
import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import { NodeCallError } from '../../rpc/node-calls.ts'
import { type RecordErrorCode, RecordError } from '../../records/record-set.ts'
import type { EventStream } from './event-stream.ts'
import type { Input, Inputs, Members, MembersOf, Schema } from './schema.ts'

/**
 * The permission that an operation needs.
 *
 *     scope   admin.auth with keys              admin.auth without keys
 *     read    a token that reads                every caller
 *     local   a token that reads                callers on this machine
 *     write   the claim `piko.admin: write`     callers on this machine
 */
export type Scope = 'read' | 'local' | 'write'

/** A request with values that fit the schemas of its operation. */
export interface ApiRequest<
  Params extends Members = Members,
  Query extends Members = Members,
  Body = unknown,
> {
  readonly params: MembersOf<Params>
  readonly query: MembersOf<Query>
  readonly body: Body
  /** Whether the caller may also use the operations of the scope `write`. */
  readonly mayWrite: boolean
  /** Ends when the client is gone. */
  readonly signal: AbortSignal
}

/** An operation cannot do what was asked: the response has this status and text. */
export class ApiError {
  readonly status: number
  readonly error: string

  constructor(status: number, error: string) {
    this.status = status
    this.error = error
  }
}

/** The facts of an operation, for routing and for the OpenAPI document. */
export interface OperationFacts<Params extends Members, Query extends Members, Body> {
  /** `operationId`: unique, and the name of the generated client's method. */
  readonly id: string
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /** Below `/api/v1`; each `{name}` is one of `params`, and never empty. */
  readonly path: string
  readonly scope: Scope
  /** One line: what the operation does. */
  readonly summary: string
  readonly description?: string
  readonly params?: Params
  readonly query?: Query & Inputs
  /** The JSON that the request has to have. */
  readonly body?: Input<Body>
  /** The fields of the audit log about the body, which may hold secrets. */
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
  /** The data of each event. */
  readonly event: Schema<Event>
  /** Sends events until the stream closes. */
  readonly stream: (
    source: Source,
    request: ApiRequest<Params, Query, undefined>,
    events: EventStream<Event>,
  ) => ApiError | undefined
}

/** An operation as the OpenAPI document describes it. */
export interface DescribedOperation extends OperationFacts<Members, Members, unknown> {
  readonly response: Schema
  /** The responses of a stream are events. */
  readonly isStream: boolean
}

/** An operation of the API. `Source` is the part of the node that it needs. */
export interface Operation<in Source> extends DescribedOperation {
  readonly bind: (source: Source) => BoundOperation
}

/** An operation of a running node. */
export interface BoundOperation extends DescribedOperation {
  readonly respond: (request: ApiRequest) => unknown
  readonly stream: (request: ApiRequest, events: EventStream<unknown>) => ApiError | undefined
}

/** An operation with one JSON document as its response. */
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

/** An operation that sends events (text/event-stream) until the client leaves. */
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

/** The response to a write or a call that failed. Any other error is thrown again. */
function refusalOf(error: unknown): ApiError {
  if (error instanceof RecordError) return new ApiError(RECORD_STATUS[error.code], error.message)
  if (!(error instanceof NodeCallError)) throw error
  // `failed`: the node has responded that it cannot.
  return new ApiError(error.code === 'failed' ? 409 : 502, error.message)
}

/** Refuses a write that nodes without the feature would misread, while the cluster has one. */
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

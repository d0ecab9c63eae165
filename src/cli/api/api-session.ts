import { findClosestMatch } from '#io/config/diagnostics/nearest.ts'
import type { MissingNode } from '#server/cluster/rpc/gather.ts'
import type { CommandContext } from '#io/command/command.ts'
import { AdminError, type ApiCall, callApi } from './admin-client.ts'
import type { ApiConfig } from './settings.ts'

/** An operation as the OpenAPI document names it, such as `POST /nodes/{id}/drain`. */
export type Route = `${ApiCall['method']} /${string}`

export type Query = NonNullable<ApiCall['query']>

/** A kind of resource: where the API lists it, and how a table shows it. */
export interface Collection<Item> {
  /** The command that lists it, such as `endpoint list`. */
  readonly command: string
  readonly route: Route
  /** The response property that holds the list. */
  readonly key: string
  /** What to call the items in "No … found". By default, `key`. */
  readonly label?: string
  /** Query parameters that a command may override. */
  readonly query?: Query
  /** The property by which commands name an item. */
  readonly id: keyof Item
  /** Scripts may count the columns, so add new ones at the end. */
  readonly columns: Readonly<Record<string, keyof Item | ((item: Item) => unknown)>>
  /** The columns that a narrow terminal omits, the most useful one first. */
  readonly optional?: readonly string[]
}

/** The query for the largest page of a paginated list. */
export const FULL_PAGE = { limit: '1000' }

/** How many items a summary or a suggestion reads at most. */
export const SCANNED_ITEMS_MAX = 10_000

interface ApiSessionOptions {
  readonly config: ApiConfig
  readonly context: CommandContext
  /** The command's argument, which fills the placeholder in a route. */
  readonly id: string
  /** What the command does, for errors: `drain node "n2"`. */
  readonly action: string
}

/** The admin API as one run of a command uses it. */
export class ApiSession {
  private readonly options: ApiSessionOptions
  private readonly reportedNodes = new Set<string>()

  constructor(options: ApiSessionOptions) {
    this.options = options
  }

  /** Calls an operation. Warns if a read lacks the results of some node. */
  async call<Result>(
    route: Route,
    request: Pick<ApiCall, 'query' | 'body' | 'headers'> = {},
    id = this.options.id,
  ): Promise<Result> {
    const { config, context, action } = this.options
    const [method, template] = route.split(' /') as [ApiCall['method'], string]
    // A URL cannot have these as a segment, so the call would reach another operation.
    if (template.includes('{') && /^\.{0,2}$/.test(id))
      throw new AdminError(`failed to ${action}: ${JSON.stringify(id)} is not a valid name`)
    const path = template.replace(/\{\w+\}/, () => encodeURIComponent(id))
    const result = await callApi(config, { ...request, operation: action, method, path })
    const { missing_nodes: missingNodes = [] } = result as { missing_nodes?: MissingNode[] }
    for (const node of method === 'GET' ? missingNodes : []) {
      if (!this.reportedNodes.has(node.id))
        context.warn(`results from node ${node.id} are missing: ${node.error}\n`)
      this.reportedNodes.add(node.id)
    }
    return result as Result
  }

  /** Fetches the pages of a list, until it ends or has `countMax` items. */
  async list<Item>(
    collection: Collection<Item>,
    query?: Query,
    countMax = Infinity,
  ): Promise<Item[]> {
    let items: Item[] = []
    let cursor: string | undefined
    do {
      const page = await this.call<Record<string, unknown>>(collection.route, {
        query: { ...collection.query, ...query, cursor },
      })
      items = items.concat(page[collection.key] as Item[])
      cursor = page['next'] as string | undefined
    } while (cursor !== undefined && items.length < countMax)
    return items
  }

  /** Returns a hint for an argument that names no item: a near match, or the command that lists. */
  async suggest<Item>(collection: Collection<Item>): Promise<string> {
    const { id } = this.options
    const items = await this.list(collection, {}, SCANNED_ITEMS_MAX).catch(() => [])
    const ids = items.map((item) => String(item[collection.id] ?? ''))
    const { tenant_id: tenantId } = (items[ids.indexOf(id)] ?? {}) as { tenant_id?: string }
    if (tenantId && ids.indexOf(id) !== ids.lastIndexOf(id))
      return `several tenants have one; pass --tenant, such as --tenant ${tenantId}`
    if (tenantId) return `did you mean the one with --tenant ${tenantId}?`
    const match = findClosestMatch(
      id,
      ids.filter((other) => other !== id && other !== ''),
    )
    return match === undefined
      ? `see "piko ${collection.command}"`
      : `did you mean ${JSON.stringify(match)}?`
  }
}

export function isNotFound(error: unknown): error is AdminError {
  return error instanceof AdminError && error.status === 404
}

/** A rejection handler for details that may not exist, or that a scoped token may not read. */
export function ignoreUnavailable(error: unknown): undefined {
  const isOutOfScope = error instanceof AdminError && error.serverCode === 'insufficient-scope'
  if (!isOutOfScope && !isNotFound(error)) throw error
}

/** Drops the properties that no flag has set. */
export function omitEmpty(properties: object): Record<string, unknown> {
  const isEmpty = (value: unknown): boolean =>
    Array.isArray(value) ? value.length === 0 : (value ?? '') === '' || value === false
  return Object.fromEntries(Object.entries(properties).filter(([, value]) => !isEmpty(value)))
}

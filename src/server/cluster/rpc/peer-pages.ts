import { shapeValidator } from '#std/shape.ts'
import { type Call, defineCall, type CallHandler, createCallHandler, type Calls } from './call.ts'

/** A page ends with the item that reaches either limit, which keeps it below the RPC size limit. */
const PAGE_SIZE = 2_000
const PAGE_BYTES = 3 * 1024 * 1024

/** Returns how many of the items fill a page, or undefined if they leave room for more. */
function findPageEnd(items: readonly unknown[]): number | undefined {
  let bytes = 0
  for (const [index, item] of items.entries()) {
    bytes += Buffer.byteLength(JSON.stringify(item))
    if (index + 1 === PAGE_SIZE || bytes >= PAGE_BYTES) return index + 1
  }
  return undefined
}

/**
 * An RPC that reads one page of a list. `of` is the list's name and `from` is the offset. Returns
 * null if the list does not exist.
 */
export type ListCall = Call<
  { readonly of: string; readonly from: number },
  readonly unknown[] | null
>

export function defineListCall(name: string): ListCall {
  return defineCall({
    name,
    parse: shapeValidator({ of: 'text', from: 'integer' }),
    merge: 'primary',
  })
}

/**
 * Creates the handler for a ListCall. `getList` returns the list with the given name, if it exists.
 */
export function listHandler(
  call: ListCall,
  getList: (of: string) => Iterable<unknown> | undefined,
): CallHandler {
  return createCallHandler(call, ({ of, from }) => {
    const items = getList(of)
    if (items === undefined) return null
    const rest = [...items].slice(from)
    return rest.slice(0, findPageEnd(rest))
  })
}

/** Reads a whole list from a peer, or undefined if it has no such list. Rejects if an RPC fails. */
export async function readList(
  calls: Calls,
  nodeId: string,
  call: ListCall,
  of = '',
): Promise<readonly unknown[] | undefined> {
  const pages = await readPages(calls, nodeId, call, {
    first: { of, from: 0 },
    next: (page, { from }) =>
      Array.isArray(page) && findPageEnd(page) !== undefined
        ? { of, from: from + page.length }
        : undefined,
  })
  return pages.every(Array.isArray) ? pages.flat() : undefined
}

/** Describes how to build the request body for each page. */
interface Paging<Body, Page> {
  readonly first: Body
  /** Returns the request body for the next page, or undefined after the last page. */
  readonly next: (page: Page, request: Body) => Body | undefined
  readonly timeoutMs?: number
}

/**
 * The maximum number of pages per read. It guards against a faulty peer that never returns a last
 * page.
 */
const PAGES_MAX = 10_000

/** Reads all pages of a result that is too large for one RPC. Rejects if an RPC fails. */
export async function readPages<Body, Page>(
  calls: Calls,
  nodeId: string,
  call: Call<Body, Page>,
  { first, next, timeoutMs }: Paging<Body, Page>,
): Promise<Page[]> {
  const pages: Page[] = []
  for (let body: Body | undefined = first; body !== undefined;) {
    if (pages.length === PAGES_MAX) throw new Error(`node ${nodeId} sends pages without end`)
    const page: Page = await calls.call(nodeId, call, body, timeoutMs)
    pages.push(page)
    body = next(page, body)
  }
  return pages
}

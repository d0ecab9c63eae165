import { shaped } from '../../std/shape.ts'
import { type Call, defineCall, type CallHandler, handler, type Calls } from './call.ts'

/** Items in one response: far below the limit of its bytes. */
const PAGE = 2_000

/** Reads the list with the name `of`, from an index on. Null: the node has no such list. */
export type ListCall = Call<
  { readonly of: string; readonly from: number },
  readonly unknown[] | null
>

export function defineListCall(name: string): ListCall {
  return defineCall({ name, parse: shaped({ of: 'text', from: 'integer' }), merge: 'primary' })
}

/** Lets other nodes read lists: `list` returns the one with this name, if any. */
export function listHandler(
  call: ListCall,
  list: (of: string) => Iterable<unknown> | undefined,
): CallHandler {
  return handler(call, ({ of, from }) => {
    const items = list(of)
    return items === undefined ? null : [...items].slice(from, from + PAGE)
  })
}

/** Reads a list of another node; undefined when the node has none. Rejects like a call. */
export async function readList(
  calls: Calls,
  nodeId: string,
  call: ListCall,
  of = '',
): Promise<readonly unknown[] | undefined> {
  const pages = await readPages(calls, nodeId, call, {
    first: { of, from: 0 },
    next: (page, { from }) => (page?.length === PAGE ? { of, from: from + PAGE } : undefined),
  })
  return pages.every(Array.isArray) ? pages.flat() : undefined
}

/** The bodies that ask for one page after the other. */
interface Paging<Body, Page> {
  readonly first: Body
  /** Undefined after the last page. */
  readonly next: (page: Page, asked: Body) => Body | undefined
  readonly timeoutMs?: number
}

/** No node has so many: one that names a next page without end is not followed. */
const PAGES_MAX = 10_000

/** Reads all pages of something that is too long for one call. Rejects like a call. */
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

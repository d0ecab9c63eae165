import type { NodeCaller } from './peer-feed.ts'

/** Items in one response: far below the limit of its bytes. */
const PAGE = 2_000

/** A page of a list; null when the node has no such list. */
type Page<Item> = readonly Item[] | null

interface PageRequest {
  readonly of: string
  readonly from: number
}

/** Lets other nodes read lists, page by page: `list` returns the one with this name, if any. */
export function offerPages<Item>(
  calls: NodeCaller,
  call: string,
  list: (of: string) => Iterable<Item> | undefined,
): void {
  calls.handle(call, (body): Page<Item> => {
    const { of, from } = (body ?? {}) as { readonly [Key in keyof PageRequest]?: unknown }
    if (typeof of !== 'string' || typeof from !== 'number') return null
    const items = list(of)
    return items === undefined ? null : [...items].slice(from, from + PAGE)
  })
}

/** Reads a list of another node; undefined when the node has none. Rejects like a call. */
export async function readPages<Item>(
  calls: NodeCaller,
  nodeId: string,
  { call, of }: { readonly call: string; readonly of: string },
): Promise<readonly Item[] | undefined> {
  const all: Item[] = []
  for (;;) {
    const request: PageRequest = { of, from: all.length }
    const page = (await calls.call(nodeId, call, request)) as Page<Item>
    if (!Array.isArray(page)) return undefined
    all.push(...(page as readonly Item[]))
    if (page.length < PAGE) return all
  }
}

import type { StatusSource } from './status-source.ts'

/** Creates the value of a status page, or a promise; undefined when the item does not exist. */
type StatusPage = (status: StatusSource, asked: Asked) => unknown

interface Asked {
  readonly id: string
  /** `?verbose` asks for more than the Go Piko shows. */
  readonly verbose: boolean
}

/** The paths of the pages; a group is an id. */
const PAGES: readonly (readonly [RegExp, StatusPage])[] = [
  [
    /^\/status\/upstream\/endpoints$/,
    (status, { verbose }) => (verbose ? status.upstreamDetails() : status.upstreamEndpoints()),
  ],
  [/^\/status\/node$/, (status) => status.nodeReport()],
  [/^\/status\/cluster\/nodes$/, ({ cluster }) => cluster.nodes()],
  [/^\/status\/cluster\/nodes\/([^/]+)$/, ({ cluster }, { id }) => cluster.node(id)],
  [/^\/status\/gossip\/nodes$/, ({ cluster }) => cluster.gossipNodes()],
  [/^\/status\/gossip\/nodes\/([^/]+)$/, ({ cluster }, { id }) => cluster.gossipNode(id)],
]

/** The value of the status page at `url`; undefined when there is none. */
export function statusPage(status: StatusSource, url: URL): unknown {
  for (const [pattern, page] of PAGES) {
    const match = pattern.exec(url.pathname)
    const id = match === null ? undefined : decodeSegment(match[1] ?? '')
    if (id !== undefined) return page(status, { id, verbose: url.searchParams.has('verbose') })
  }
  return undefined
}

/** Undefined when the percent-encoding is malformed. */
function decodeSegment(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment)
  } catch {
    return undefined
  }
}

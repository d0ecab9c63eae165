import { signal } from '@preact/signals'

/** A parsed URL fragment, such as `#/endpoints/shop?tenant=acme`. */
export interface Route {
  /** The decoded path segments. The first selects the page; '' is the overview. */
  readonly path: readonly string[]
  readonly query: URLSearchParams
}

type Query = Readonly<Record<string, string | undefined>>

/** Builds a link to a dashboard page. Undefined and empty query parameters are omitted. */
export function buildHref(path: readonly string[], query: Query = {}): string {
  const params = Object.entries(query).flatMap(([name, value]) =>
    value === undefined || value === '' ? [] : [[name, value]],
  )
  const queryString = new URLSearchParams(params).toString()
  return `#/${path.map(encodeURIComponent).join('/')}${queryString === '' ? '' : `?${queryString}`}`
}

export function parseRoute(hash: string): Route {
  const [path = '', queryString = ''] = hash.replace(/^#?\/?/, '').split(/\?(.*)/s)
  return { path: path.split('/').map(decodeSegment), query: new URLSearchParams(queryString) }
}

/**
 * Percent-decodes a path segment. A malformed segment, as in a truncated link, is returned
 * unchanged.
 */
function decodeSegment(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    return segment
  }
}

/**
 * A hash-based router. Keeping the route in the URL fragment makes links work on any node and under
 * any path prefix, without server support.
 */
export class Router {
  readonly route = signal(parseRoute(location.hash))

  constructor() {
    window.addEventListener('hashchange', () => {
      this.route.value = parseRoute(location.hash)
      window.scrollTo(0, 0)
    })
  }

  /** Updates query parameters without adding a history entry, since filtering isn't navigation. */
  setQuery(changes: Query): void {
    const { path, query } = this.route.peek()
    const href = buildHref(path, { ...Object.fromEntries(query), ...changes })
    history.replaceState(undefined, '', href)
    this.route.value = parseRoute(href)
  }
}

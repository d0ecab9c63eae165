import { signal } from '@preact/signals'

/** Where the page is: `#/endpoints/shop?tenant=acme`. */
export interface Route {
  /** The decoded parts of the path; the first names the page, '' is the overview. */
  readonly path: readonly string[]
  readonly query: URLSearchParams
}

type Query = Readonly<Record<string, string | undefined>>

/** The address of a part of the page. Values that are undefined or '' are left out. */
export function hrefOf(path: readonly string[], query: Query = {}): string {
  const given = Object.entries(query).flatMap(([name, value]) =>
    value === undefined || value === '' ? [] : [[name, value]],
  )
  const search = new URLSearchParams(given).toString()
  return `#/${path.map(encodeURIComponent).join('/')}${search === '' ? '' : `?${search}`}`
}

export function parseRoute(hash: string): Route {
  const [path = '', search = ''] = hash.replace(/^#?\/?/, '').split(/\?(.*)/s)
  return { path: path.split('/').map(decodePart), query: new URLSearchParams(search) }
}

/** A link that was typed or cut may have a malformed part. */
function decodePart(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}

/**
 * The address after `#` names what the page shows, so that links to it work on any node, below any
 * path, without the server's help.
 */
export class Router {
  readonly route = signal(parseRoute(location.hash))

  constructor() {
    window.addEventListener('hashchange', () => {
      this.route.value = parseRoute(location.hash)
      window.scrollTo(0, 0)
    })
  }

  /** Changes the query without a new entry in the history: a filter is not a page. */
  setQuery(changes: Query): void {
    const { path, query } = this.route.peek()
    const href = hrefOf(path, { ...Object.fromEntries(query), ...changes })
    history.replaceState(undefined, '', href)
    this.route.value = parseRoute(href)
  }
}

/** The text that is printed instead of a secret. */
export const MASK = '***'

/**
 * A URL for people: without its password, a name that stands alone (a token), its query and its
 * fragment. The URL need not be valid: a password with `/` or `#` is what makes many invalid.
 */
export function maskUrl(url: string): string {
  const start = /^(?:[a-z][a-z\d+.-]*:)?\/\//i.exec(url)?.[0] ?? ''
  const rest = url.slice(start.length)
  const at = rest.lastIndexOf('@')
  const name = /^[^:/?#[]*:/.exec(rest)?.[0]
  const tail = rest.search(/[?#]/)
  // `host:3128/@scope` is a path.
  if (
    name === undefined ||
    at < name.length ||
    /^\d+\/(?:[^@]*\/)?@/.test(rest.slice(name.length))
  ) {
    return start + withoutTail(rest).replace(/^[^/]*@/, `${MASK}@`)
  }
  // The `@` may be one of the query, so that all after it is secret, too.
  if (tail !== -1 && tail < at) return start + name + MASK
  return start + name + MASK + withoutTail(rest.slice(at))
}

/** Masks each URL in a text. */
export function maskUrls(text: string): string {
  return text.replace(/(\/\/\S*[^\s"',\]}])/g, (url) => maskUrl(url))
}

function withoutTail(text: string): string {
  return text.replace(/([?#]).+/s, `$1${MASK}`)
}

/** The text that is printed instead of a secret. */
export const MASK = '***'

/**
 * Redacts a URL for display by masking its password, a username without a password (likely a
 * token), the query and the fragment. Works on invalid URLs too, which are often invalid precisely
 * because a password contains `/` or `#`.
 */
export function maskUrl(url: string): string {
  const schemePrefix = /^(?:[a-z][a-z\d+.-]*:)?\/\//i.exec(url)?.[0] ?? ''
  const rest = url.slice(schemePrefix.length)
  const at = rest.lastIndexOf('@')
  const name = /^[^:/?#[]*:/.exec(rest)?.[0]
  const queryIndex = rest.search(/[?#]/)
  // In `host:3128/@scope`, the `@` belongs to the path.
  if (
    name === undefined ||
    at < name.length ||
    /^\d+\/(?:[^@]*\/)?@/.test(rest.slice(name.length))
  ) {
    return schemePrefix + maskQueryAndFragment(rest).replace(/^[^/]*@/, `${MASK}@`)
  }
  // The `@` may be part of the query, so everything after it may be secret too.
  if (queryIndex !== -1 && queryIndex < at) return schemePrefix + name + MASK
  return schemePrefix + name + MASK + maskQueryAndFragment(rest.slice(at))
}

/** Masks every URL in a string. */
export function maskUrls(text: string): string {
  return text.replace(/(\/\/\S*[^\s"',\]}])/g, (url) => maskUrl(url))
}

function maskQueryAndFragment(text: string): string {
  return text.replace(/([?#]).+/s, `$1${MASK}`)
}

/** The text that is printed instead of a secret. */
export const MASK = '***'

/**
 * Redacts a URL for display by masking its password, a username without a password (likely a
 * token), the query and the fragment. Works on invalid URLs too, which are often invalid precisely
 * because a password contains `/` or `#`.
 */
export function maskUrl(url: string): string {
  const schemePrefix = /^(?:[a-z][a-z\d+.-]*:)?\/\//i.exec(url)?.[0] ?? ''
  const afterScheme = url.slice(schemePrefix.length)
  const atSignIndex = afterScheme.lastIndexOf('@')
  const usernamePrefix = /^[^:/?#[]*:/.exec(afterScheme)?.[0]
  const queryIndex = afterScheme.search(/[?#]/)
  // In `host:3128/@scope`, the `@` belongs to the path.
  if (
    usernamePrefix === undefined ||
    atSignIndex < usernamePrefix.length ||
    /^\d+\/(?:[^@]*\/)?@/.test(afterScheme.slice(usernamePrefix.length))
  ) {
    return schemePrefix + maskQueryAndFragment(afterScheme).replace(/^[^/]*@/, `${MASK}@`)
  }
  // A `?` or `#` precedes the `@`, so the text after the `@` may be a query or fragment rather than
  // the host. Mask that text too.
  if (queryIndex !== -1 && queryIndex < atSignIndex) return schemePrefix + usernamePrefix + MASK
  return schemePrefix + usernamePrefix + MASK + maskQueryAndFragment(afterScheme.slice(atSignIndex))
}

/** Masks every URL in a string. */
export function maskUrls(text: string): string {
  return text.replace(/(\/\/\S*[^\s"',\]}])/g, (url) => maskUrl(url))
}

function maskQueryAndFragment(text: string): string {
  return text.replace(/([?#]).+/s, `$1${MASK}`)
}

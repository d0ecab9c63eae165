/** Why a text cannot be the `path` of a rule; undefined if it can. */
export function prefixError(prefix: string): string | undefined {
  if (prefix === '') return undefined
  if (!prefix.startsWith('/')) return 'path must begin with /'
  if (prefix.includes('*')) return 'path has no wildcards: it covers all paths below it'
  const isPlain = !/[%?#;\\\p{Cc}]|\/\/|[. ](?:\/|$)|\/ /u.test(prefix)
  return isPlain
    ? undefined
    : 'path must be plain: no %, ?, #, ;, \\, //, or dot at the end of a part'
}

/** The values of `sslmode` in libpq: https://www.postgresql.org/docs/current/libpq-ssl.html */
const SSL_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full']

const USER = String.raw`postgres(?:ql)?://(?:[^/?#]*@)?`
/** Matches host, port and database. The host may be empty, because a parameter can name it. */
const PLACE = String.raw`(?:\[[^\]]+\]|[^/?#:@,]*)(?::\d{1,5})?(?:/[^?#@]*)?`
const FORM = new RegExp(String.raw`^(${USER})(${PLACE})(?:\?([^#]*))?$`)

/**
 * Returns why a text is not a usable PostgreSQL URL, or undefined if it is one. The reason never
 * quotes the URL, which may contain a password.
 */
export function urlMistake(url: string): string | undefined {
  if (!/^postgres(ql)?:\/\//.test(url)) return 'the URL does not begin with postgres://'
  const parts = FORM.exec(url.trim())
  if (parts === null) {
    return 'the URL is malformed; name one host, and percent-encode / ? # and % in the password'
  }
  const query = new URLSearchParams(parts[3])
  const mode = query.get('sslmode') ?? 'prefer'
  if (!SSL_MODES.includes(mode)) return `sslmode is none of ${SSL_MODES.join(', ')}`
  const lacksAuthority = mode === 'verify-ca' && (query.get('sslrootcert') ?? 'system') === 'system'
  return lacksAuthority ? 'sslmode=verify-ca needs a file as sslrootcert' : undefined
}

/** Returns the host, port and database of a URL. Logs may show them: the password is left out. */
export function placeOf(url: string): string {
  return FORM.exec(url.trim())?.[2] ?? ''
}

/**
 * Translates a URL into connection strings for `pg`, so that `sslmode` works as it does with
 * `psql`. By default `pg` gives the modes other meanings, and it never falls back to a connection
 * without TLS. So where TLS is optional there is a second string, which the caller tries when the
 * server does not offer TLS.
 */
export function connectionStrings(url: string): readonly [string, string?] {
  const mistake = urlMistake(url)
  if (mistake !== undefined) throw new Error(mistake)
  const [, user = '', place = '', parameters] = FORM.exec(url.trim()) ?? []
  const query = new URLSearchParams(parameters?.replaceAll('+', '%2B'))
  query.set('uselibpqcompat', 'true')
  const inMode = (mode: string): string => {
    query.set('sslmode', mode)
    return `${user}${place}?${query.toString()}`
  }
  if (query.get('sslrootcert') === 'system') {
    query.delete('sslrootcert')
    return [inMode('verify-full')]
  }
  const mode = query.get('sslmode') ?? 'prefer'
  const isOptional = mode === 'prefer' || mode === 'allow'
  return isOptional ? [inMode('prefer'), inMode('disable')] : [inMode(mode)]
}

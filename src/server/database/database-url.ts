/** As libpq reads them: https://www.postgresql.org/docs/current/libpq-ssl.html */
const SSL_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full']

const USER = String.raw`postgres(?:ql)?://(?:[^/?#]*@)?`
/** Host, port and database. The host may be in the parameters instead. */
const PLACE = String.raw`(?:\[[^\]]+\]|[^/?#:@,]*)(?::\d{1,5})?(?:/[^?#@]*)?`
const FORM = new RegExp(String.raw`^(${USER})(${PLACE})(?:\?([^#]*))?$`)

/** Why a text is no URL of a database. It never quotes the text, which has a password. */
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

/** Host, port and database, without the user and the password. */
export function placeOf(url: string): string {
  return FORM.exec(url.trim())?.[2] ?? ''
}

/**
 * The URLs for `pg`, which reads `sslmode` otherwise than libpq by default, and never falls back:
 * the second one, if there is one, is for a server without TLS.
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

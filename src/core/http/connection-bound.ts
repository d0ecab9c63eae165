import { type RawHeaders, headerValue, headerValues, isHeader } from './headers.ts'

/**
 * Authentication schemes that authenticate the TCP connection, so that later requests on it need no
 * credentials: NTLM and Negotiate (RFC 4559 §6, MS-NTHT), Nego2 (MS-N2HT), and WinRM's Kerberos and
 * CredSSP (MS-WSMV). They violate RFC 9110 §11.2: a proxy that pools connections across clients
 * would also share the authenticated session.
 */
const CONNECTION_BOUND_SCHEMES: readonly string[] = [
  'ntlm',
  'negotiate',
  'nego2',
  'kerberos',
  'credssp',
]

/**
 * Matches a connection-bound scheme in a WWW-Authenticate header, which may list several challenges
 * (RFC 9110 §11.6.1).
 */
const CHALLENGE_PATTERN = new RegExp(
  `(?:^|[,\\s])(?:${CONNECTION_BOUND_SCHEMES.join('|')})(?:$|[,\\s])`,
  'i',
)

/** Whether the string has the format of a connection ID: 128 random bits in hex. */
export function isConnectionId(text: string): boolean {
  return /^[0-9a-f]{32}$/.test(text)
}

/** Whether a request carries credentials for a connection-bound authentication scheme. */
export function hasConnectionBoundAuth(headers: Readonly<RawHeaders>): boolean {
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    if (name.length === AUTHORIZATION.length && isHeader(name, AUTHORIZATION)) {
      if (isConnectionBoundScheme(headers[i + 1] as string)) return true
    }
  }
  return false
}

/**
 * Whether a response offers or continues connection-bound authentication, in which case the
 * connection may be authenticated as a user.
 */
export function offersConnectionBoundAuth(headers: Readonly<RawHeaders>): boolean {
  if (headerValue(headers, 'persistent-auth') !== undefined) return true
  if (headerValue(headers, 'www-authenticate') === undefined) return false
  return headerValues(headers, 'www-authenticate').some((challenges) =>
    CHALLENGE_PATTERN.test(challenges),
  )
}

const AUTHORIZATION = 'authorization'

function isConnectionBoundScheme(credentials: string): boolean {
  const spaceIndex = credentials.search(/[ \t]/)
  const scheme = spaceIndex === -1 ? credentials : credentials.slice(0, spaceIndex)
  return CONNECTION_BOUND_SCHEMES.includes(scheme.toLowerCase())
}

export const BASIC_CHALLENGE = {
  'WWW-Authenticate': 'Basic realm="piko", charset="UTF-8"',
} as const

/** The length limit fits htpasswd's maximum of 255 bytes each for user name and password. */
const BASIC_AUTH_PATTERN = /^basic +([a-z0-9+/]{1,1024}={0,2})$/i

export interface BasicCredentials {
  /** Undefined if the credentials have no colon. */
  readonly user: string | undefined
  readonly password: string
}

/** Parses an Authorization header (RFC 7617). Returns undefined for other schemes. */
export function parseBasicAuth(authorization: string): BasicCredentials | undefined {
  const [, encoded] = BASIC_AUTH_PATTERN.exec(authorization) ?? []
  if (encoded === undefined) return undefined
  const [, user, password = ''] =
    /^([^:]*):(.*)$/s.exec(Buffer.from(encoded, 'base64').toString()) ?? []
  return { user, password }
}

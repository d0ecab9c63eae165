import { unescape } from 'node:querystring'
import {
  type ParameterRule,
  type ParameterName,
  PARAMETERS,
  isParameterName,
  getUnknownParameterRule,
} from './url-parameters.ts'

const USER_INFO = String.raw`postgres(?:ql)?://(?:(?<user>[^/?#:]*)(?::(?<password>[^/?#]*))?@)?`
/** The host may be empty, because the `host` query parameter can supply it. */
const HOST = String.raw`(?:\[(?<address>[^\]]+)\]|(?<host>[^/?#:@,]*))(?::(?<port>\d{1,5}))?`
const LOCATION = String.raw`(?<place>${HOST}(?:/(?<dbname>[^?#@]*))?)`
const URL_PATTERN = new RegExp(String.raw`^${USER_INFO}${LOCATION}(?:\?(?<query>[^#]*))?$`)

const MALFORMED_URL_MESSAGE =
  'the URL is malformed; specify one host, and percent-encode / ? # and % in the password'

const AUTH_METHODS = ['password', 'md5', 'gss', 'sspi', 'scram-sha-256', 'oauth', 'none']
const TLS_REQUIRED_MODES: ReadonlySet<string | undefined> = new Set([
  'require',
  'verify-ca',
  'verify-full',
])

export type ConnectionParameters = Partial<Record<ParameterName, string>>

/**
 * Parses a PostgreSQL URL the way libpq does, with `PG…` environment variables as defaults. Errors
 * and warnings never quote a value, because any part of a mistyped URL may be the password.
 */
export class DatabaseUrl {
  /**
   * The effective connection parameters. `sslmode` may be stricter than in the URL if other
   * parameters require it.
   */
  readonly values: ConnectionParameters = {}
  /** Validation errors that make the URL unusable. */
  readonly errors: string[] = []
  /** Warnings about parameters that have no effect. */
  readonly warnings: string[] = []
  /** The host, port and database name, which are safe to log. */
  readonly location: string = ''
  /**
   * Maps each parameter that was read from an environment variable to the name used for it in error
   * messages.
   */
  private readonly variableLabels = new Map<ParameterName, string>()

  constructor(url: string, env: NodeJS.ProcessEnv = process.env) {
    const urlParts = URL_PATTERN.exec(url.trim())?.groups
    if (urlParts === undefined) {
      this.errors.push(
        /^postgres(ql)?:\/\//.test(url)
          ? MALFORMED_URL_MESSAGE
          : 'the URL does not begin with postgres://',
      )
      return
    }
    this.location = urlParts['place'] ?? ''
    urlParts['host'] ??= urlParts['address'] ?? ''
    for (const name of ['user', 'password', 'host', 'port', 'dbname'] as const) {
      if (urlParts[name]) this.values[name] = unescape(urlParts[name])
    }
    const pathDatabase = this.values.dbname ?? env['PGDATABASE']
    this.readQuery(urlParts['query'] ?? '')
    this.readVariables(env)
    this.resolveTlsMode()
    this.validateLocation(pathDatabase)
    this.validateAuth()
  }

  private readQuery(query: string): void {
    const seenParameters = new Map<string, string>()
    for (const [index, pair] of query.split('&').entries()) {
      if (pair === '') continue
      const [name = '', value = ''] = pair.split(/=(.*)/s).map((part) => unescape(part))
      // Do not print an unknown parameter name that could be part of a password with an unencoded ?
      // or &.
      const mayContainPassword =
        query.includes('@') || seenParameters.has('password') || seenParameters.has('sslpassword')
      const isSafeToShow =
        isParameterName(name) || (!mayContainPassword && /^[\w.-]{1,64}$/.test(name))
      const label = isSafeToShow ? `the parameter ${name}` : `parameter number ${index + 1}`
      if ((seenParameters.get(name) ?? value) !== value) this.errors.push(`${label} is given twice`)
      const embeddedName = /[?;](\w+)=/.exec(pair)?.[1] ?? ''
      if (isParameterName(embeddedName)) this.errors.push(`${label} is not followed by &`)
      if (!isParameterName(name) && pair.includes('@') && this.values.user === undefined) {
        this.errors.push(MALFORMED_URL_MESSAGE)
      }
      seenParameters.set(name, value)
      this.applyParameter(name, value, label)
    }
  }

  private readVariables(env: NodeJS.ProcessEnv): void {
    for (const [name, { variable }] of Object.entries<ParameterRule>(PARAMETERS)) {
      const value = variable === undefined ? undefined : env[variable]
      if (!value || !isParameterName(name) || name in this.values) continue
      if (name === 'requiressl' && 'sslmode' in this.values) continue
      this.variableLabels.set(name, `the variable ${variable}`)
      this.applyParameter(name, value, this.getLabel(name))
    }
  }

  private applyParameter(name: string, value: string, label: string): void {
    const rule: ParameterRule = isParameterName(name)
      ? PARAMETERS[name]
      : getUnknownParameterRule(name)
    const { values, pattern, refused: rejectedReason, ignored: ignoredReason } = rule
    if (
      values?.includes(value) ??
      pattern?.test(value) ??
      (rejectedReason ?? ignoredReason) === undefined
    ) {
      if (value !== '') this.values[name as ParameterName] = value
    } else if (ignoredReason !== undefined)
      this.warnings.push(`${label} is ignored: ${ignoredReason}`)
    else if (rejectedReason !== undefined)
      this.errors.push(`${label} is refused: ${rejectedReason}`)
    else this.errors.push(`${label} must be one of ${values?.join(', ')}`)
  }

  /**
   * Resolves the effective TLS mode. If two parameters conflict, the stricter one wins. In libpq,
   * the last one would win.
   */
  private resolveTlsMode(): void {
    const { values, errors } = this
    if (
      (values.ssl !== undefined || values.requiressl === '1') &&
      !TLS_REQUIRED_MODES.has(values.sslmode)
    ) {
      values.sslmode = 'require'
    }
    if (values.sslmode === 'verify-ca' && (values.sslrootcert ?? 'system') === 'system') {
      errors.push('sslmode=verify-ca requires sslrootcert to be a CA file')
    }
    if (values.sslrootcert === 'system') {
      values.sslmode = 'verify-full'
      delete values.sslrootcert
    }
    if (values.sslnegotiation === 'direct' && !TLS_REQUIRED_MODES.has(values.sslmode)) {
      errors.push(`${this.getLabel('sslnegotiation')} needs sslmode=require or stricter`)
    }
    if (values.sslcrl !== undefined && values.sslrootcert === undefined) {
      errors.push(`${this.getLabel('sslcrl')} requires sslrootcert to be a CA file`)
    }
    // libpq never uses TLS on a Unix socket, regardless of `sslmode`.
    if (values.host?.startsWith('/') === true) values.sslmode = 'disable'
  }

  /**
   * Validates the host, port and database. `pathDatabase` is the name from the URL path or
   * PGDATABASE.
   */
  private validateLocation(pathDatabase: string | undefined): void {
    const { values, errors } = this
    if (values.host?.includes(',') === true) {
      errors.push(
        `${this.getLabel('host')} has multiple hosts; specify one that points to the primary`,
      )
    }
    const { port = '5432', dbname } = values
    if (!/^\d+$/.test(port) || Number(port) < 1 || Number(port) > 65_535) {
      errors.push(`${this.getLabel('port')} must be a single number from 1 to 65535`)
    }
    // Piko 0.3.0 ignored `dbname`, so honouring it now would switch an existing cluster to
    // different tables.
    if (dbname !== undefined && dbname !== (pathDatabase || values.user)) {
      errors.push(
        'the parameter dbname is refused: it has never had an effect. Remove it to keep your ' +
          "tables; the URL's path names the database",
      )
    }
  }

  private validateAuth(): void {
    const { values, errors } = this
    if (values.channel_binding === 'require' && values.sslmode === 'disable') {
      errors.push(`${this.getLabel('channel_binding')} requires TLS, and this connection has none`)
    }
    const methods = values.require_auth?.split(',') ?? []
    const negation = methods[0]?.startsWith('!') === true ? '!' : ''
    if (!methods.every((method) => AUTH_METHODS.some((name) => method === negation + name))) {
      const expectedFormat = `a list of ${AUTH_METHODS.join(', ')}; if one has a ! prefix, all must`
      errors.push(`${this.getLabel('require_auth')} is not ${expectedFormat}`)
    }
  }

  private getLabel(name: ParameterName): string {
    return this.variableLabels.get(name) ?? `the parameter ${name}`
  }
}

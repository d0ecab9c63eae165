/**
 * How Piko handles a `state_url` parameter. `refused` and `ignored` hold the reason shown to the
 * user.
 */
export interface ParameterRule {
  /** The environment variable that supplies the value if the URL does not. */
  readonly variable?: string
  /** The supported values. Other values are rejected, or ignored if `ignored` is set. */
  readonly values?: readonly string[]
  /**
   * A pattern for the supported values, used instead of `values` when there are too many to list.
   */
  readonly pattern?: RegExp
  readonly refused?: string
  readonly ignored?: string
}

const TLS_VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3']
const NO_KERBEROS_REASON = 'Piko does not support Kerberos'
const UNSUPPORTED_AUTH_REASON = 'Piko supports only password and certificate authentication'
const MILLISECONDS_RULE = {
  pattern: /^\d+$/,
  ignored: 'the value must be an integer number of milliseconds',
}
const FIXED_TIMEOUT_REASON = 'Piko polls the database and uses a fixed 5 s timeout'

/**
 * All libpq parameters, plus a few from other drivers. A parameter that affects security or the
 * location of the tables is either honoured or rejected, never ignored.
 * https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-PARAMKEYWORDS
 */
export const PARAMETERS = {
  host: { variable: 'PGHOST' },
  port: { variable: 'PGPORT' },
  dbname: { variable: 'PGDATABASE' },
  user: { variable: 'PGUSER' },
  password: { variable: 'PGPASSWORD' },
  options: { variable: 'PGOPTIONS' },
  application_name: { variable: 'PGAPPNAME' },
  fallback_application_name: {},
  target_session_attrs: {
    variable: 'PGTARGETSESSIONATTRS',
    values: ['any', 'read-write', 'primary'],
  },
  sslmode: {
    variable: 'PGSSLMODE',
    values: ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'],
  },
  ssl: { values: ['true', '1'] },
  requiressl: { variable: 'PGREQUIRESSL', values: ['0', '1'] },
  sslrootcert: { variable: 'PGSSLROOTCERT' },
  sslcrl: { variable: 'PGSSLCRL' },
  sslcert: { variable: 'PGSSLCERT' },
  sslkey: { variable: 'PGSSLKEY' },
  sslpassword: {},
  sslcertmode: { variable: 'PGSSLCERTMODE', values: ['allow', 'disable'] },
  sslsni: { variable: 'PGSSLSNI', values: ['1'] },
  sslnegotiation: { variable: 'PGSSLNEGOTIATION', values: ['postgres', 'direct'] },
  ssl_min_protocol_version: { variable: 'PGSSLMINPROTOCOLVERSION', values: TLS_VERSIONS },
  ssl_max_protocol_version: { variable: 'PGSSLMAXPROTOCOLVERSION', values: TLS_VERSIONS },
  channel_binding: { variable: 'PGCHANNELBINDING', values: ['disable', 'prefer', 'require'] },
  require_auth: { variable: 'PGREQUIREAUTH' },
  gssencmode: { variable: 'PGGSSENCMODE', values: ['disable', 'prefer'] },
  gssdelegation: { variable: 'PGGSSDELEGATION', values: ['0'] },
  min_protocol_version: { variable: 'PGMINPROTOCOLVERSION', values: ['3.0'] },

  // Parameters of the `pg` driver.
  query_timeout: MILLISECONDS_RULE,
  statement_timeout: MILLISECONDS_RULE,
  lock_timeout: MILLISECONDS_RULE,
  idle_in_transaction_session_timeout: MILLISECONDS_RULE,
  uselibpqcompat: { values: ['true'] },

  // A parameter of the Prisma ORM.
  schema: {
    values: ['public'],
    refused:
      'it has never had an effect, so your tables are in the default schema. Remove it to keep ' +
      'them, and read "Upgrade Piko" before you move them',
  },

  hostaddr: { variable: 'PGHOSTADDR', refused: 'specify the server as the host in the URL' },
  service: {
    variable: 'PGSERVICE',
    refused: 'connection service files are not supported; put the settings in the URL',
  },
  passfile: { refused: 'set PGPASSFILE, or use state_url_file' },
  sslcrldir: { variable: 'PGSSLCRLDIR', refused: 'set sslcrl to a single CRL file instead' },
  sslkeylogfile: { refused: 'Piko does not support TLS key logging' },
  requirepeer: {
    variable: 'PGREQUIREPEER',
    refused: "Piko cannot verify the peer's user on a Unix socket",
  },
  replication: {
    variable: 'PGREPLICATION',
    refused: 'Piko does not support replication connections',
  },
  krbsrvname: { variable: 'PGKRBSRVNAME', refused: NO_KERBEROS_REASON },
  gsslib: { variable: 'PGGSSLIB', refused: NO_KERBEROS_REASON },
  scram_client_key: { refused: UNSUPPORTED_AUTH_REASON },
  scram_server_key: { refused: UNSUPPORTED_AUTH_REASON },
  oauth_issuer: { refused: UNSUPPORTED_AUTH_REASON },
  oauth_client_id: { refused: UNSUPPORTED_AUTH_REASON },
  oauth_client_secret: { refused: UNSUPPORTED_AUTH_REASON },
  oauth_scope: { refused: UNSUPPORTED_AUTH_REASON },

  connect_timeout: { variable: 'PGCONNECT_TIMEOUT', values: ['5'], ignored: FIXED_TIMEOUT_REASON },
  keepalives: { ignored: FIXED_TIMEOUT_REASON },
  keepalives_idle: { ignored: FIXED_TIMEOUT_REASON },
  keepalives_interval: { ignored: FIXED_TIMEOUT_REASON },
  keepalives_count: { ignored: FIXED_TIMEOUT_REASON },
  tcp_user_timeout: { ignored: FIXED_TIMEOUT_REASON },
  client_encoding: {
    variable: 'PGCLIENTENCODING',
    values: ['UTF8'],
    ignored: 'Piko always uses the UTF8 client encoding',
  },
  sslcompression: {
    variable: 'PGSSLCOMPRESSION',
    values: ['0'],
    ignored: 'Piko does not use TLS compression',
  },
  load_balance_hosts: {
    variable: 'PGLOADBALANCEHOSTS',
    values: ['disable'],
    ignored: 'Piko supports only a single database host',
  },
  max_protocol_version: {
    variable: 'PGMAXPROTOCOLVERSION',
    values: ['3.0'],
    ignored: 'Piko always uses PostgreSQL protocol version 3.0',
  },
  servicefile: {
    variable: 'PGSERVICEFILE',
    ignored: 'Piko does not read connection service files',
  },
  sysconfdir: { variable: 'PGSYSCONFDIR', ignored: 'Piko does not read connection service files' },
  datestyle: { variable: 'PGDATESTYLE', ignored: 'Piko stores timestamps as integers' },
  timezone: { variable: 'PGTZ', ignored: 'Piko stores timestamps as integers' },
  geqo: { variable: 'PGGEQO', ignored: "Piko's queries do not use the genetic query optimizer" },
} as const satisfies Readonly<Record<string, ParameterRule>>

export type ParameterName = keyof typeof PARAMETERS

export function isParameterName(name: string): name is ParameterName {
  return Object.hasOwn(PARAMETERS, name)
}

/**
 * Matches unknown parameters that may affect security, such as those of other drivers or
 * misspellings.
 */
const SECURITY_PATTERN = /ssl|tls|cert|crypt|auth|gss|krb|channel|pass|user|role/i
const LOCATION_PATTERN = /session|schema|path|option|host|port$|sock(et)?$|^db|database/i

/** Returns the rule for a parameter that is not in PARAMETERS. */
export function getUnknownParameterRule(name: string): ParameterRule {
  return SECURITY_PATTERN.test(name) || LOCATION_PATTERN.test(name)
    ? {
        refused: 'it is not a libpq parameter, and it may affect security or which tables are used',
      }
    : { ignored: 'it is not a libpq parameter' }
}

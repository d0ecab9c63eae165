import { path } from '../../config/schema/file-fields.ts'
import { toDisplayName } from '../../config/schema/names.ts'
import { flag } from '../../config/schema/number-fields.ts'
import type { ReloadMode } from '../../config/schema/reload.ts'
import { type Diagnostic, items, section } from '../../config/schema/section.ts'
import { choice, text } from '../../config/schema/text-fields.ts'
import { describeError } from '#std/errors.ts'
import {
  type CertificateFiles,
  readCaBundle,
  readCertificate,
  readSniCertificate,
} from './pem-files.ts'
import { TlsError } from './tls-error.ts'

const KEY_HELP = "PEM file with the certificate's private key, without a passphrase."

/**
 * Settings for outbound TLS. `serverLabel` describes the peer in help texts, such as `an https
 * service`.
 */
export function clientTlsSection(serverLabel: string) {
  const fields = {
    cert: path({
      ifEmpty: 'harmless',
      help: `PEM file with the client certificate and chain to present to ${serverLabel}.`,
    }),
    key: path({ ifEmpty: 'harmless', help: KEY_HELP }),
    rootCas: path({
      ifEmpty: 'harmless',
      help:
        `PEM file of CA certificates used to verify ${serverLabel}. Replaces the Node.js and ` +
        'system CAs.',
    }),
    serverName: text({
      ifEmpty: 'harmless',
      help:
        `Host name expected in the certificate of ${serverLabel}, if it differs from the host in ` +
        'the address.',
    }),
    insecureSkipVerify: flag({
      help:
        'Accept any certificate. This allows a man-in-the-middle ' +
        'to read and modify all traffic.',
    }),
  }
  return section(fields, {
    help: `TLS settings for connections to ${serverLabel}.`,
    check: checkCertAndKeySet,
    checkFiles: (tls) => [...checkCertificateFiles(tls), ...checkCaFile(tls.rootCas, 'root_cas')],
  })
}

/**
 * TLS client settings for a port that never dials. They are accepted but ignored, so that Go Piko
 * configuration files still load.
 */
export function unusedClientTlsSection(reason: string) {
  const help = `Accepted but ignored: ${reason}.`
  const fields = {
    cert: path({ ifEmpty: 'harmless', help }),
    key: path({ ifEmpty: 'harmless', help }),
    rootCas: path({ ifEmpty: 'harmless', help }),
    serverName: text({ ifEmpty: 'harmless', help }),
    insecureSkipVerify: flag({ help }),
  }
  return section(fields, { help, check: checkCertAndKeySet })
}

const hostCertificate = section(
  {
    cert: path({ required: true, help: 'PEM file with the certificate and its chain.' }),
    key: path({ required: true, help: KEY_HELP }),
  },
  {
    help: 'A certificate and its key.',
    checkFiles: (pair) => checkCertificateFiles(pair, readSniCertificate),
  },
)

/** TLS settings for a listening port. `client` is the section for outbound connections. */
export function serverTlsSection(
  client: ReturnType<typeof clientTlsSection>,
  { reload = false }: { readonly reload?: ReloadMode } = {},
) {
  const fields = {
    cert: path({
      ifEmpty: 'deliberate',
      help: "PEM file with the port's certificate and chain. Enables TLS.",
    }),
    key: path({ ifEmpty: 'harmless', help: KEY_HELP }),
    certs: items(hostCertificate, {
      ifEmpty: 'harmless',
      help:
        'Additional certificates, selected by SNI. An exact name takes precedence over a ' +
        'wildcard. The default certificate (`cert`) is used for all other names.',
    }),
    acme: flag({
      ifEmpty: 'deliberate',
      help:
        'Obtain certificates from the CA configured in the `acme` section, for names not ' +
        'covered by `cert` or `certs`. Enables TLS.',
    }),
    clientCas: path({
      ifEmpty: 'deliberate',
      help:
        'PEM file with the CAs for client certificates. If set, clients must present a ' +
        'certificate signed by one of them (mTLS).',
    }),
    client,
    enabled: flag({
      deprecated: 'TLS is enabled by setting cert',
      help:
        'Accepted for compatibility with early versions of Piko. Enabling it without a ' +
        'certificate is an error.',
    }),
  }
  return section(fields, {
    ifEmpty: 'deliberate',
    reload,
    help: 'TLS settings for the port. Files are reloaded when they change.',
    checkFiles: (tls) => [
      ...checkCertificateFiles(tls),
      ...checkCaFile(tls.clientCas, 'client_cas'),
    ],
    *check(tls) {
      yield* checkCertAndKeySet(tls)
      if (tls.enabled && !hasTls(tls))
        yield { at: 'enabled', text: 'missing cert: "enabled" is true, but "cert" is not set' }
      const duplicateCertificate = tls.certs.find(({ cert }, i) =>
        tls.certs.some((c, j) => j < i && c.cert === cert),
      )
      if (duplicateCertificate !== undefined)
        yield { at: 'certs', text: `"certs" lists ${duplicateCertificate.cert} twice` }
      if (tls.cert !== '' || tls.key !== '' || tls.acme) return
      if (tls.clientCas !== '')
        yield { at: 'client_cas', text: 'missing cert: "client_cas" requires "cert"' }
      if (tls.certs.length > 0) {
        yield {
          at: 'certs',
          text: 'missing cert: "certs" requires "cert" as the default certificate',
        }
      }
    },
  })
}

/** Whether these settings enable TLS on the port. */
export function hasTls({
  cert,
  acme,
}: {
  readonly cert: string
  readonly acme?: boolean
}): boolean {
  return cert !== '' || acme === true
}

/** TLS settings for the proxy port, which also supports TLS passthrough. */
export function proxyTlsSection(client: ReturnType<typeof clientTlsSection>) {
  const { fields, options } = serverTlsSection(client, { reload: 'workers' })
  const passthrough = choice(['off', 'on', 'unauthenticated'], {
    help:
      'Enables TLS passthrough for `piko agent tls` endpoints, whose services terminate TLS ' +
      'themselves. Piko cannot read this traffic and does not check tokens. If the port ' +
      'requires tokens or client certificates, use `unauthenticated` instead of `on`. ' +
      'Passthrough does not require a certificate on the port.',
  })
  return section(
    { ...fields, passthrough },
    {
      ...options,
      *check(tls, isPresent) {
        yield* options.check?.(tls, isPresent) ?? []
        if (tls.passthrough === 'on' && tls.clientCas !== '') {
          yield { at: 'passthrough', text: passthroughAuthError('client certificates') }
        }
      },
    },
  )
}

/** The validation error for `passthrough: on` on a port that requires `credentials`. */
export function passthroughAuthError(credentials: string): string {
  return (
    `passthrough does not check ${credentials}: to accept unauthenticated connections, set ` +
    'passthrough to "unauthenticated"'
  )
}

function* checkCertAndKeySet({ cert, key }: { cert: string; key: string }): Iterable<Diagnostic> {
  if (cert === '' && key !== '')
    yield { at: 'key', text: 'missing cert: "key" is set, but "cert" is not' }
  if (key === '' && cert !== '')
    yield { at: 'cert', text: 'missing key: "cert" is set, but "key" is not' }
}

function* checkCertificateFiles(
  pair: CertificateFiles,
  readCert = readCertificate,
): Iterable<Diagnostic> {
  try {
    if (pair.cert !== '') readCert(pair)
  } catch (error) {
    const settingPath = error instanceof TlsError && error.code === 'key' ? 'key' : 'cert'
    yield { at: settingPath, text: describeError(error) }
  }
}

export function* checkCaFile(file: string, settingPath: string): Iterable<Diagnostic> {
  try {
    if (file !== '') readCaBundle(file, toDisplayName(settingPath))
  } catch (error) {
    yield { at: settingPath, text: describeError(error) }
  }
}

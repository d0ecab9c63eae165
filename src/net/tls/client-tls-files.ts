import { statSync } from 'node:fs'
import type { Logger } from '../../log/logger.ts'
import { describeError } from '../../std/errors.ts'
import { ClientTls } from './client-tls.ts'
import { type CertificateFiles, readAuthorities, readCertificate } from './pem-files.ts'
import { inPlace } from './tls-error.ts'

/** TLS client settings. Files are given as paths to PEM, and '' means unset. */
export interface ClientTlsSettings extends CertificateFiles {
  readonly rootCas: string
  readonly serverName: string
  readonly insecureSkipVerify: boolean
}

/**
 * A TLS client configuration that is reloaded when its files change. Each dial reads `current`, so
 * a renewed certificate applies from the next connection. Invalid files are ignored.
 */
export class ClientTlsFiles {
  private readonly settings: ClientTlsSettings
  private readonly logger: Logger
  private readonly place: string
  private tls: ClientTls
  /** The fingerprint of the files when they were last read. */
  private seen: string

  /** `section` names the settings in error messages, such as `connect: tls`. Throws a TlsError. */
  constructor(settings: ClientTlsSettings, place: string, logger: Logger) {
    this.settings = settings
    this.place = place
    this.logger = logger
    this.seen = this.look()
    this.tls = inPlace(place, () => loadClientTls(settings))
  }

  /** The current configuration, reloaded first if the files have changed. */
  get current(): ClientTls {
    const now = this.look()
    if (now === this.seen) return this.tls
    this.seen = now
    try {
      this.tls = inPlace(this.place, () => loadClientTls(this.settings))
      this.logger.info('certificates reloaded', { setting: this.place })
    } catch (error) {
      const reason = describeError(error)
      this.logger.error('certificates not reloaded; keeping the previous ones', { reason })
    }
    return this.tls
  }

  private look(): string {
    const { cert, key, rootCas } = this.settings
    return [cert, key, rootCas].map(stateOf).join('\n')
  }
}

/** Reads the files once. Throws a TlsError. */
export function loadClientTls({
  cert,
  key,
  rootCas,
  serverName,
  insecureSkipVerify,
}: ClientTlsSettings): ClientTls {
  return new ClientTls({
    ...(cert !== '' && readCertificate({ cert, key })),
    ...(rootCas !== '' && { rootCas: readAuthorities(rootCas, 'root cas') }),
    ...(serverName !== '' && { serverName }),
    insecureSkipVerify,
  })
}

/**
 * Returns a fingerprint that changes when the file is written or replaced (following symlinks), or
 * '' if it does not exist.
 */
function stateOf(path: string): string {
  const stats = path === '' ? undefined : statSync(path, { bigint: true, throwIfNoEntry: false })
  return stats === undefined ? '' : `${stats.ino} ${stats.size} ${stats.mtimeNs}`
}

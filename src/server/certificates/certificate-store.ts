import type { LoadedCertificate } from '../../net/tls/pem-files.ts'
import type { CertificatePair, CertificateSource } from '../../net/tls/server-tls.ts'

/** Finds the certificates of a port by host name: in its files first, then in those of features. */
export class CertificateStore {
  private readonly files: () => readonly LoadedCertificate[]
  private readonly sources: readonly CertificateSource[]

  /** Both may change while the port listens. */
  constructor(files: () => readonly LoadedCertificate[], sources: readonly CertificateSource[]) {
    this.files = files
    this.sources = sources
  }

  /** Among files, an exact name goes before a wildcard. */
  readonly certificateFor: CertificateSource = async (name) => {
    const files = this.files()
    const wildcard = name.replace(/^[^.]+/, '*')
    let found: CertificatePair | undefined =
      files.find(({ names }) => names.has(name)) ?? files.find(({ names }) => names.has(wildcard))
    for (const source of this.sources) found ??= await source(name)
    return found
  }
}

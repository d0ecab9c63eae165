import { readFileSync } from 'node:fs'
import type { ConnectionOptions } from 'node:tls'
import { readCertificate, TestCa } from './certificates.ts'
import type { CertificateFiles } from './certificates.ts'

/** The secret of all nodes that a TlsSetup configures. */
export const CLUSTER_SECRET_FLAG = '--cluster.secret=a cluster secret of at least 32 bytes'

/** The use of TLS on all ports of a cluster. */
export type TlsMode = 'plain' | 'TLS' | 'mTLS'

/** The certificates and flags with which a test starts programs and clients in one mode. */
export class TlsSetup {
  readonly mode: TlsMode
  readonly scheme: 'http' | 'https'
  readonly authority: TestCa
  readonly server: CertificateFiles
  readonly client: CertificateFiles

  /** The files are created in `folder`, if it is given. */
  constructor(mode: TlsMode, folder?: string) {
    this.authority = new TestCa(undefined, folder)
    this.server = this.authority.issue()
    this.client = this.authority.issue({ names: ['DNS:client'] })
    this.mode = mode
    this.scheme = mode === 'plain' ? 'http' : 'https'
  }

  /** The flags of a node: TLS on its three TCP ports, and a cluster secret. */
  get serverFlags(): string[] {
    if (this.mode === 'plain') return []
    const { cert, key } = this.server
    const settings = [`cert=${cert}`, `key=${key}`]
    if (this.mode === 'mTLS') settings.push(`client-cas=${this.authority.cert}`)
    const ports = ['proxy', 'upstream', 'admin'].flatMap((port) =>
      settings.map((setting) => `--${port}.tls.${setting}`),
    )
    return [...ports, CLUSTER_SECRET_FLAG, ...this.clientFlags('--admin.tls.client')]
  }

  /** The flags of a program that connects to a node; `prefix` is their start: `--connect.tls`. */
  clientFlags(prefix: string): string[] {
    if (this.mode === 'plain') return []
    const { cert, key } = this.client
    return [
      `${prefix}.root-cas=${this.authority.cert}`,
      ...(this.mode === 'mTLS' ? [`${prefix}.cert=${cert}`, `${prefix}.key=${key}`] : []),
    ]
  }

  /** The flags of an agent for the upstream port, or of a forward for the proxy port. */
  connectFlags({ port }: { readonly port: number }): string[] {
    const url = `--connect.url=${this.scheme}://127.0.0.1:${port}`
    return [url, ...this.clientFlags('--connect.tls')]
  }

  /** The TLS options of Node's own clients; undefined for plain HTTP. */
  get connectOptions(): ConnectionOptions | undefined {
    if (this.mode === 'plain') return undefined
    const ca = readFileSync(this.authority.cert)
    return { ca, ...(this.mode === 'mTLS' && readCertificate(this.client)) }
  }
}

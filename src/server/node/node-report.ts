import type { Authentication } from '../../auth/authentication.ts'
import { VERSION } from '../../std/version.ts'
import type { NodeReport } from '../admin/status-source.ts'
import { openPortWarnings, type PortSettings } from './port-exposure.ts'
import type { PortTls } from '../certificates/port-tls.ts'

interface ReportedParts {
  readonly authentication: Pick<Authentication, 'hmacKeyLengths'>
  readonly tls: Pick<PortTls, 'expiries'>
}

/** The version, clock and protection of this node, for the status API. */
export function nodeReport(
  settings: PortSettings,
  { authentication, tls }: ReportedParts,
): NodeReport {
  return {
    version: VERSION,
    time: new Date().toISOString(),
    open_ports: Array.from(openPortWarnings(settings), ({ port, text }) => ({ port, text })),
    hmac_keys: authentication.hmacKeyLengths(),
    certificates: tls.expiries().map(({ port, file, expiresMs }) => ({
      port,
      file,
      expires: new Date(expiresMs).toISOString(),
    })),
  }
}

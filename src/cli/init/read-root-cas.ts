import { X509Certificate } from 'node:crypto'
import { readText } from '#io/config/schema/read-text.ts'
import { extractCertificates } from '#io/net/tls/system-trust.ts'
import { UsageError } from '#io/command/usage.ts'

/**
 * Returns only the certificates of `--acme.root-cas`, re-encoded. The file may also hold a private
 * key, or text that Helm would evaluate as a template.
 */
export function readRootCas(path: string): string {
  const toUsageError = (reason: string): Error =>
    new UsageError(`--acme.root-cas: ${path} ${reason}`)
  const content = readText(path)
  if ('refused' in content) throw toUsageError(content.refused)
  const certificates = extractCertificates(content.text)
  if (certificates.length === 0) throw toUsageError('contains no PEM certificate')
  try {
    return certificates.map((pem) => new X509Certificate(pem).toString()).join('')
  } catch {
    throw toUsageError('contains an invalid certificate')
  }
}

import type { Environment } from '../config/read/expand-env.ts'
import type { Diagnostic } from '../config/schema/section.ts'
import { loadClientTls } from '../net/tls/client-tls-files.ts'
import type { ClientTls } from '../net/tls/client-tls.ts'
import { describeError } from '#std/errors.ts'
import { type Collector, resolveCollector } from './environment.ts'
import type { TracingConfig } from './settings.ts'

export const UNUSABLE_FILES_WARNING =
  'ignoring unusable certificate files set in OTEL_EXPORTER_OTLP_*'

/** Reads the certificate files that the environment names for a collector. Throws a TlsError. */
export function loadCollectorTls({ tls }: Collector): ClientTls {
  return loadClientTls({ ...tls, serverName: '', insecureSkipVerify: false })
}

/** For `config check`. Unusable files are only a warning, since tracing never blocks startup. */
export function* getCollectorFileWarnings(
  tracing: TracingConfig,
  env: Environment,
): Iterable<Diagnostic> {
  const collector = resolveCollector(tracing, env)
  try {
    if (collector !== undefined) loadCollectorTls(collector)
  } catch (error) {
    yield { at: 'tracing', text: `${UNUSABLE_FILES_WARNING}: ${describeError(error)}` }
  }
}

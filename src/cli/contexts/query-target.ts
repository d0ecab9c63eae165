import { loadClientTls } from '#io/net/tls/client-tls-files.ts'
import type { QueryTarget } from '#sdk/connect/node-queries.ts'
import type { Login } from './context-file.ts'

const TIMEOUT_MS = 15_000

export function toQueryTarget({ url, token, tenantId, tls }: Login): QueryTarget {
  return {
    url,
    token,
    tenantId: tenantId || undefined,
    tls: () => loadClientTls(tls),
    connectTimeoutMs: TIMEOUT_MS,
  }
}

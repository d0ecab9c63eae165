interface RequestSummary {
  readonly status: number
  readonly protocol: string
  readonly path: string
  readonly request_headers: Readonly<Record<string, readonly string[]>>
}

/**
 * Formats a request's status for the CLI and the dashboard. Every established connection is
 * recorded with status 101, so its kind is shown instead.
 */
export function formatStatus(request: RequestSummary): string {
  const { status, protocol, path, request_headers: headers } = request
  if (status !== 101) return String(status)
  if (protocol === 'TCP' || protocol === 'TLS') return protocol
  if (path.startsWith('/_piko/v1/tcp/')) return 'TCP'
  return headers['Upgrade']?.[0]?.toLowerCase() === 'websocket' ? 'WebSocket' : 'Upgrade'
}

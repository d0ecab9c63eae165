/** The status that `systemctl status` shows once a program is ready. `piko install` reads it. */
export const READY_STATUS = 'ready'
const REFUSED_STATUS = 'refused'
const DISCONNECTED_STATUS = 'not connected'
const PENDING_SUFFIX = '; configuration not applied'
/** A status has up to two lists, and systemd ignores a notification of more than 4 KiB. */
const CLAUSE_LENGTH_MAX = 2_000

export type Endpoints = readonly string[] | 'all'

export interface ProgramStatus {
  /** False while the program runs but cannot serve traffic, e.g. an agent without a tunnel. */
  readonly isReady?: boolean
  readonly refusedEndpoints?: Endpoints
  /** The endpoints without a tunnel, including the refused ones. */
  readonly disconnectedEndpoints?: Endpoints
}

/**
 * Returns `ready`, `not connected` or `refused`. A state that applies to only some endpoints lists
 * them: `refused a; not connected a b`. The updaters of earlier releases parse this text.
 */
export function formatStatus(status: ProgramStatus, isConfigPending = false): string {
  return formatReadiness(status) + (isConfigPending ? PENDING_SUFFIX : '')
}

/** Whether the agent's configuration files are invalid, or have changes that need a restart. */
export function hasPendingConfig(status: string): boolean {
  return status.endsWith(PENDING_SUFFIX)
}

function formatReadiness(status: ProgramStatus): string {
  const { isReady = true, refusedEndpoints = [], disconnectedEndpoints = 'all' } = status
  if (isReady) return READY_STATUS
  if (refusedEndpoints === 'all') return REFUSED_STATUS
  const disconnected = formatClause(DISCONNECTED_STATUS, disconnectedEndpoints)
  if (refusedEndpoints.length === 0) return disconnected
  return `${formatClause(REFUSED_STATUS, refusedEndpoints)}; ${disconnected}`
}

function formatClause(state: string, endpoints: Endpoints): string {
  if (endpoints === 'all') return state
  return [state, ...endpoints.map(encodeURIComponent)].join(' ').slice(0, CLAUSE_LENGTH_MAX)
}

function parseClause(state: string, status: string): string[] | undefined {
  const clause = status.split('; ').find((text) => text.startsWith(state))
  return clause?.slice(state.length).split(' ').slice(1)
}

/** Whether the status reports that all endpoints are refused, or the given one. */
export function isRefusedStatus(status: string, endpointId = ''): boolean {
  const endpoints = parseClause(REFUSED_STATUS, status)
  if (endpoints === undefined) return false
  return endpoints.length === 0 || endpoints.includes(encodeURIComponent(endpointId))
}

/** Returns the endpoints that have no tunnel, URL-encoded. */
export function parseDisconnected(status: string): Endpoints {
  if (status.replace(PENDING_SUFFIX, '') === READY_STATUS) return []
  // Earlier releases list only the refused endpoints.
  const endpoints = parseClause(DISCONNECTED_STATUS, status) ?? parseClause(REFUSED_STATUS, status)
  return endpoints === undefined || endpoints.length === 0 ? 'all' : endpoints
}

/** Whether every endpoint has a tunnel, apart from the URL-encoded `exceptions`. */
export function isConnectedExcept(status: string, exceptions: Endpoints): boolean {
  if (exceptions === 'all') return true
  const endpoints = parseDisconnected(status)
  return endpoints !== 'all' && endpoints.every((endpoint) => exceptions.includes(endpoint))
}

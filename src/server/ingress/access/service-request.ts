import { type RawHeaders, withoutHeader } from '#core/http/headers.ts'
import { PATH_OVERRIDE_HEADERS } from '#core/http/path-headers.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { AccessCheck } from './access-check.ts'
import {
  buildCallerHeaders,
  withoutNamedHeaders,
  withoutReservedHeaders,
} from './caller-headers.ts'
import { getGrant, hasPikoTokenInAuthorization } from './proxy-token-auth.ts'

/**
 * Builds the request that is forwarded to the service. Removes Piko's credentials and the headers
 * that clients may not set, and adds the caller's identity headers.
 */
export function buildServiceRequest(check: AccessCheck): EdgeRequest {
  const { request, policy, token, tenantId, caller, authResults } = check
  const headers = sanitizeClientHeaders(check)
  if (
    headers === request.headers &&
    token === undefined &&
    tenantId === '' &&
    authResults.length === 0
  ) {
    return request
  }
  const methodHeaders = authResults.find(({ serviceHeaders }) => serviceHeaders)?.serviceHeaders
  const callerHeaders = policy.rules.length === 0 ? undefined : buildCallerHeaders(caller)
  // Copy each property explicitly for speed. An object spread that adds properties would take
  // longer than evaluating the access rules.
  return {
    protocol: request.protocol,
    method: request.method,
    target: request.target,
    host: request.host,
    endpointId: request.endpointId,
    isRoutedByHost: request.isRoutedByHost,
    kind: request.kind,
    body: request.body,
    headers,
    resume: request.resume,
    lines: request.lines,
    linkTokens: undefined,
    requestId: request.requestId,
    tenantId: tenantId === '' ? undefined : tenantId,
    grant: getGrant(check),
    caller,
    addedHeaders:
      methodHeaders === undefined ? callerHeaders : [...methodHeaders, ...(callerHeaders ?? [])],
  } satisfies Record<Exclude<keyof EdgeRequest, 'rejectedRouteKey'>, unknown>
}

function sanitizeClientHeaders(check: AccessCheck): Readonly<RawHeaders> {
  const { request, policy } = check
  let { headers } = request
  for (const { headers: remainingHeaders } of check.authResults) {
    if (remainingHeaders !== undefined)
      headers =
        headers === request.headers ? remainingHeaders : intersectHeaders(headers, remainingHeaders)
  }
  if (policy.rules.length > 0) headers = withoutReservedHeaders(headers, policy.rules)
  if (check.mount !== undefined) headers = withoutNamedHeaders(headers, PATH_OVERRIDE_HEADERS)
  // The token can also be in `x-piko-authorization`, which `buildForwardedHead` removes.
  if (hasPikoTokenInAuthorization(check)) headers = withoutHeader(headers, 'authorization')
  for (const filter of policy.filters) headers = filter.stripHeaders?.(headers) ?? headers
  return headers
}

/**
 * Returns the headers of `first` whose names also appear in `second`. When two access methods each
 * strip their credentials, this applies both removals.
 */
function intersectHeaders(first: Readonly<RawHeaders>, second: Readonly<RawHeaders>): RawHeaders {
  const names = new Set(second.filter((_, i) => i % 2 === 0))
  return first.filter((_, i) => names.has(first[i - (i % 2)] as string))
}

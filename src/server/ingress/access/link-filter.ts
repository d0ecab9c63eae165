import { headerValue } from '#core/http/headers.ts'
import { LINK_COOKIE } from '../edge/link-tokens.ts'
import { withPrivateCaching } from '#core/http/private-caching.ts'
import { withoutForgedCookies } from './cookies.ts'
import type { RequestFilter } from './request-filter.ts'
import type { RuleSelection } from './rules/rule-selection.ts'

/**
 * Creates the filter that stops services from setting share link cookies, marks responses to share
 * link sessions as private, and lets only `embedOrigins` frame them. It applies to every endpoint,
 * because `x-piko-endpoint` makes any service reachable under any host.
 */
export function createLinkFilter(embedOrigins: readonly string[]): RequestFilter {
  const framePolicy = `frame-ancestors 'self' ${embedOrigins.join(' ')}`
  return {
    response(serviceHeaders, status, { request, ruleSelection }) {
      const sanitizedHeaders = withoutForgedCookies(serviceHeaders, LINK_COOKIE)
      if (request.grant?.link === undefined) return sanitizedHeaders
      const headers = withPrivateCaching(sanitizedHeaders)
      if (embedOrigins.length === 0 || !dependsOnToken(ruleSelection)) return headers
      // A 304's headers replace the cached ones, so ours alone would erase the service's policy.
      if (status === 304 && headerValue(headers, 'content-security-policy') === undefined)
        return headers
      return [...headers, 'Content-Security-Policy', framePolicy]
    },
  }
}

function dependsOnToken({ rules, fallsBackToProxyAuth }: RuleSelection): boolean {
  return (
    fallsBackToProxyAuth ||
    rules.some(({ allow }) => allow.includes('token') && !allow.includes('public'))
  )
}

import { STATUS_CODES } from 'node:http'
import type { RawHeaders } from '#core/http/headers.ts'
import {
  escapeHtml,
  isNavigation,
  PAGE_HEADERS,
  renderLink,
  renderPage,
} from '#io/net/http/browser-page.ts'
import {
  type ErrorCause,
  type LocalReply,
  type PageContent,
  requiredHeaders,
} from '#io/net/http/local-reply.ts'
import { fillErrorTemplate, listPlaceholders } from './error-template.ts'

const CLIENT_ERROR = { title: 'Invalid request', text: 'The server cannot accept this request.' }
const SERVER_ERROR = { title: 'Server error', text: 'The request failed. Try again later.' }
const CONNECTION_LOST = {
  title: 'Connection lost',
  text: 'The connection to the service was interrupted. Try again.',
}
/** A 401 that the visitor cannot answer, because browsers do not prompt for bearer tokens. */
const TOKEN_REQUIRED = {
  title: 'This page is private',
  text:
    'To open it in a browser, ask an administrator for a share link. If you have an access ' +
    'token, send it in an "Authorization: Bearer" header, for example with curl.',
}

const CONTENT_BY_STATUS: Readonly<Partial<Record<number, PageContent>>> = {
  401: { title: 'Sign-in required', text: 'You must sign in to access this page.' },
  403: { title: 'Access denied', text: 'You do not have permission to access this page.' },
  404: { title: 'Page not found', text: 'Nothing is served at this address. Check the URL.' },
  408: { title: 'Request timed out', text: 'Your request took too long to arrive. Try again.' },
  429: { title: 'Too many requests', text: 'Wait a moment, then try again.' },
  503: {
    title: 'Service unavailable',
    text: 'The service is temporarily unavailable. Try again later.',
  },
  504: { title: 'No response', text: 'The service took too long to respond. Try again later.' },
}

/** Explains a 502, whose status does not say which hop failed. */
const CONTENT_BY_CAUSE: Readonly<Partial<Record<ErrorCause, PageContent>>> = {
  no_upstreams: {
    title: 'Service offline',
    text: 'No service is available at this address. Check the URL, or try again later.',
  },
  service_unreachable: {
    title: 'Service unreachable',
    text: 'The tunnel is connected, but it cannot reach the service. Try again later.',
  },
  service_failed: {
    title: 'Service failed',
    text: 'The service closed the connection or sent an invalid response. Try again later.',
  },
  tunnel_lost: CONNECTION_LOST,
  relay: CONNECTION_LOST,
}

/** A template may load styles, images and fonts, but runs no scripts in the service's origin. */
const TEMPLATE_POLICY =
  "default-src 'none'; style-src 'unsafe-inline' https:; img-src data: https:; " +
  "font-src data: https:; base-uri 'none'"

const PAGE_HEADER_NAMES = new Set(Object.keys(PAGE_HEADERS).map((name) => name.toLowerCase()))

/**
 * Turns an error into an HTML page if the request is a browser navigation. The proxy port's
 * connections call this for each local reply that they write, so errors do not opt in. `template`
 * is `proxy.error_page`, or empty for the built-in page.
 */
export function negotiateErrorPage(
  reply: LocalReply,
  requestHeaders: Readonly<RawHeaders>,
  template: string,
): LocalReply {
  if (reply.status < 400 || hasOpaqueBody(reply) || !isNavigation(requestHeaders)) return reply
  const { requestId } = reply
  const content = { note: describeReply(reply), ...(reply.page ?? getDefaultContent(reply)) }
  // Without a link such as "Sign out", the visitor would be stuck.
  const usesTemplate =
    template !== '' && (content.link === undefined || listPlaceholders(template).includes('link'))
  const keptHeaders = Object.entries(reply.headers ?? {}).filter(
    ([name]) => !PAGE_HEADER_NAMES.has(name.toLowerCase()),
  )
  const headers = {
    ...requiredHeaders(reply),
    ...Object.fromEntries(keptHeaders),
    ...PAGE_HEADERS,
    ...(usesTemplate && { 'Content-Security-Policy': TEMPLATE_POLICY }),
  }
  const body = usesTemplate
    ? renderTemplate(template, content, reply)
    : renderPage(content, requestId)
  return { ...reply, kind: 'empty', headers, body }
}

/** Whether the body must be sent as is, like the bytes of a forward auth server's denial. */
function hasOpaqueBody({ body = '', page }: LocalReply): boolean {
  return body !== '' && page === undefined
}

function promptsForPassword({ headers = {} }: LocalReply): boolean {
  return Object.entries(headers).some(
    ([name, value]) => /^www-authenticate$/i.test(name) && /(?:^|,) *basic\b/i.test(String(value)),
  )
}

function getDefaultContent(reply: LocalReply): PageContent {
  const { status, cause = 'refused' } = reply
  if (status === 401 && !promptsForPassword(reply)) return TOKEN_REQUIRED
  const content = status === 502 ? CONTENT_BY_CAUSE[cause] : CONTENT_BY_STATUS[status]
  return content ?? (status < 500 ? CLIENT_ERROR : SERVER_ERROR)
}

/** Says what the JSON error says and no more, because `detail` can name internal addresses. */
function describeReply({ status, kind, error, detail, showsDetail }: LocalReply): string {
  const statusText = `${status} ${STATUS_CODES[status] ?? ''}`
  if (kind === 'empty') return statusText
  const reason = showsDetail === true && detail !== undefined ? ` (${detail})` : ''
  return `${statusText}: ${error}${reason}`
}

function renderTemplate(
  template: string,
  { title, text, note = '', link }: PageContent,
  { status, requestId = '' }: LocalReply,
): string {
  return fillErrorTemplate(template, {
    status: String(status),
    title: escapeHtml(title),
    message: escapeHtml(text),
    error: escapeHtml(note),
    request_id: escapeHtml(requestId),
    link: link === undefined ? '' : renderLink(link),
  })
}

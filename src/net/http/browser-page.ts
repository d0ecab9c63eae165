import { STATUS_CODES } from 'node:http'
import { type Fields, fieldValue } from '../../http/fields.ts'
import type { LocalReply } from './local-reply.ts'

/** A page of Piko's own. All texts are plain text. */
export interface BrowserPage {
  readonly status: number
  readonly title: string
  readonly text: string
  /** `href` is a path of this origin, or a URL from the settings. */
  readonly link?: { readonly href: string; readonly text: string } | undefined
  /** Small print for those whom the reader asks for help. */
  readonly note?: string
}

/** The errors that people meet, in their words. Others remain JSON. */
const WORDS: Readonly<Partial<Record<number, Pick<BrowserPage, 'title' | 'text'>>>> = {
  401: { title: 'Sign-in required', text: 'This address is not public.' },
  403: { title: 'No access', text: 'You may not open this address.' },
  429: { title: 'Too many requests', text: 'Wait a moment, then try again.' },
  502: { title: 'Service offline', text: 'The service cannot be reached. Try again later.' },
  503: { title: 'Not available', text: 'This address cannot be served now. Try again later.' },
  504: { title: 'No response', text: 'The service took too long. Try again later.' },
}

const PAGE_FIELDS = {
  'Content-Type': 'text/html; charset=utf-8',
  'Content-Security-Policy': "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'",
  'X-Content-Type-Options': 'nosniff',
  'Referrer-Policy': 'no-referrer',
  'Cache-Control': 'no-store',
} as const

const STYLE =
  ':root{color-scheme:light dark}' +
  'body{font:1rem/1.5 system-ui,sans-serif;max-width:32rem;margin:20vh auto 0;padding:0 1.5rem}' +
  'h1{font-size:1.5rem;margin:0}p{overflow-wrap:anywhere}small{opacity:.7}'

/** Whether a browser loads a page and may be sent elsewhere for it: a redirect loses no body. */
export function isPageNavigation(method: string, fields: Readonly<Fields>): boolean {
  return (method === 'GET' || method === 'HEAD') && isNavigation(fields)
}

/**
 * Browsers send Sec-Fetch-Mode to secure origins only. Accept alone proves nothing: the HTTP client
 * of Java asks for text/html, too. A navigation that a service worker passes on with options of its
 * own has the mode `same-origin` (Fetch, the constructor of Request), and keeps its other fields.
 */
export function isNavigation(fields: Readonly<Fields>): boolean {
  const mode = fieldValue(fields, 'sec-fetch-mode')
  if (mode !== undefined && mode !== 'same-origin') return mode === 'navigate'
  const asksForHtml = fieldValue(fields, 'accept')?.startsWith('text/html') === true
  return asksForHtml && fieldValue(fields, 'upgrade-insecure-requests') === '1'
}

/** The error as a page if the request with these fields is a browser's navigation. */
export function forClient(
  reply: LocalReply,
  fields: Readonly<Fields>,
  words = WORDS[reply.status],
): LocalReply {
  const { status, error, kind, json, detail, showsDetail } = reply
  if (words === undefined || kind === 'empty' || json !== undefined) return reply
  if (!isNavigation(fields)) return reply
  const reason = showsDetail === true && detail !== undefined ? ` (${detail})` : ''
  const note = `${status} ${STATUS_CODES[status] ?? ''}: ${error}${reason}`
  const page = browserPage({ status, ...words, note })
  // RFC 9110 §15.5.2: a 401 names the required scheme.
  const challenge = status === 401 && { 'WWW-Authenticate': 'Bearer' }
  const all = { ...challenge, ...reply.fields, ...PAGE_FIELDS }
  return { ...reply, kind: 'empty', body: page.body ?? '', fields: all }
}

/** A small page without scripts or further requests. The log has its title. */
export function browserPage({ status, title, text, link, note }: BrowserPage): LocalReply {
  const lines = [
    '<!doctype html><html lang="en"><meta charset="utf-8">',
    '<meta name="viewport" content="width=device-width,initial-scale=1">',
    `<title>${escaped(title)}</title><style>${STYLE}</style>`,
    `<main><h1>${escaped(title)}</h1><p>${escaped(text)}</p>`,
    link === undefined ? '' : `<p><a href="${escaped(link.href)}">${escaped(link.text)}</a></p>`,
    note === undefined ? '' : `<p><small>${escaped(note)}</small></p>`,
    '</main></html>\n',
  ]
  const error = title.toLowerCase()
  return { status, error, kind: 'empty', fields: PAGE_FIELDS, body: lines.join('') }
}

function escaped(text: string): string {
  return text.replaceAll(/["&'<>]/g, (sign) => `&#${sign.charCodeAt(0)};`)
}

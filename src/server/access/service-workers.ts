import { type Fields, fieldValue } from '../../http/fields.ts'
import { browserPage } from '../../net/http/browser-page.ts'
import { localReply, type LocalReply } from '../../net/http/local-reply.ts'

/**
 * An app whose service worker serves its pages from a cache never loads one from Piko, so nothing
 * would lead it to the login. But with each page, the browser asks whether the worker's script has
 * changed (Service Workers, "Soft Update"). Without a session it gets this script. It handles no
 * request, so the pages that it reloads reach Piko. After the login the same question brings the
 * app's own script back. Caches, storage and push subscriptions stay.
 *
 * It replaces a worker only, and only while somebody looks at the app: browsers also ask in the
 * background, where the app's worker must go on receiving its push messages.
 */
const standInScript = (prefix: string): string =>
  `// Piko: this stands in for the app's worker until you have signed in.
const visible = async () =>
  (await clients.matchAll({ type: 'window', includeUncontrolled: true })).filter(
    (page) => page.visibilityState === 'visible' && page.url.startsWith(registration.scope),
  )
addEventListener('install', (event) => {
  event.waitUntil(visible().then((pages) => {
    if (registration.active === null || pages.length === 0) throw new Error('login required')
    skipWaiting()
  }))
})
addEventListener('activate', (event) => {
  event.waitUntil(visible().then((pages) => {
    for (const page of pages) {
      // To go to its own URL does not reload a page with a fragment.
      const path = page.url.slice(location.origin.length + ${prefix.length})
      const login = '${prefix}/_piko/login?return=' + encodeURIComponent(path)
      page.navigate(path.includes('#') ? login : page.url).catch(() => {})
    }
  }))
})
`

/** `prefix` is the path of the app under a host with paths. */
export function standInWorker(prefix: string): LocalReply {
  return {
    ...localReply(
      200,
      {
        'Content-Type': 'text/javascript; charset=utf-8',
        'Cache-Control': 'no-store',
        // The app's worker may have a scope above its script.
        'Service-Worker-Allowed': '/',
      },
      standInScript(prefix),
    ),
    error: 'login required',
  }
}

export function asksForWorker(method: string, fields: Readonly<Fields>): boolean {
  return method === 'GET' && fieldValue(fields, 'service-worker') === 'script'
}

/**
 * A redirect of the login in a form that survives a service worker. One that loads a page by
 * `fetch(url)` would follow the redirect itself, and the browser would show a network error.
 */
export function pastWorker(reply: LocalReply, fields: Readonly<Fields>): LocalReply {
  const { Location: href, ...others } = reply.fields ?? {}
  if (typeof href !== 'string' || fieldValue(fields, 'sec-fetch-mode') !== 'cors') return reply
  const link = { href, text: 'Continue' }
  const page = browserPage({ status: 200, title: 'Signing in', text: 'One moment, please.', link })
  return { ...page, fields: { ...others, ...page.fields, Refresh: `0; url=${href}` } }
}

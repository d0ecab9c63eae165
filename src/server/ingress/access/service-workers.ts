import { type RawHeaders, headerValue } from '#core/http/headers.ts'
import { browserPage } from '#io/net/http/browser-page.ts'
import { localReply, type LocalReply } from '#io/net/http/local-reply.ts'

/**
 * A placeholder service worker that sends a logged-out user to the login page.
 *
 * An app whose service worker serves pages from a cache never loads a page through Piko, so the
 * user would never be redirected to log in. However, on each page load the browser checks the
 * worker script for updates (Service Workers, "Soft Update"). Without a session, the browser gets
 * this script instead. The script has no fetch handler, so the pages it reloads reach Piko. After
 * login, the next update check restores the app's own script. Caches, storage and push
 * subscriptions are preserved.
 *
 * The script installs only over an existing worker, and only while a page of the app is visible.
 * Browsers also check for updates in the background, when the app's worker must keep receiving push
 * messages.
 */
const buildPlaceholderScript = (prefix: string): string =>
  `// Piko: this replaces the app's service worker until you have signed in.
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
      // Navigating to the current URL does not reload a page that has a fragment.
      const path = page.url.slice(location.origin.length + ${prefix.length})
      const login = '${prefix}/_piko/login?return=' + encodeURIComponent(path)
      page.navigate(path.includes('#') ? login : page.url).catch(() => {})
    }
  }))
})
`

/** Serves the placeholder worker. `prefix` is the app's path prefix on a path-routed host. */
export function placeholderWorkerReply(prefix: string): LocalReply {
  return {
    ...localReply(
      200,
      {
        'Content-Type': 'text/javascript; charset=utf-8',
        'Cache-Control': 'no-store',
        // The app's worker may be registered with a scope broader than its script's directory.
        'Service-Worker-Allowed': '/',
      },
      buildPlaceholderScript(prefix),
    ),
    error: 'login required',
    outcome: 'denied',
  }
}

export function isWorkerScriptRequest(method: string, headers: Readonly<RawHeaders>): boolean {
  return method === 'GET' && headerValue(headers, 'service-worker') === 'script'
}

/**
 * Converts a login redirect into a page with a Refresh header if a service worker made the request.
 * A worker that loads pages with `fetch(url)` would follow the redirect itself, and the browser
 * would show a network error.
 */
export function toWorkerSafeRedirect(reply: LocalReply, headers: Readonly<RawHeaders>): LocalReply {
  const { Location: href, ...otherHeaders } = reply.headers ?? {}
  if (typeof href !== 'string' || headerValue(headers, 'sec-fetch-mode') !== 'cors') return reply
  const link = { href, text: 'Continue' }
  const page = browserPage({ status: 200, title: 'Signing in', text: 'One moment, please.', link })
  return {
    ...page,
    outcome: reply.outcome,
    headers: { ...otherHeaders, ...page.headers, Refresh: `0; url=${href}` },
  }
}

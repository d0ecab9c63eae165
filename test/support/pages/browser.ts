import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { once } from 'node:events'
import { chromium } from 'playwright-core'
import type { Browser, Page } from 'playwright-core'
import { onTestFinished } from 'vitest'

/** Prefers the headless shell, because full Chromium takes longer to start than most tests run. */
const CHROMIUM = ['/usr/bin/chromium-headless-shell', '/usr/bin/chromium'].find(existsSync)

/** The reason why this machine cannot run tests in a browser; undefined when it can. */
export function whyNoChromium(): string | undefined {
  return CHROMIUM === undefined
    ? 'Chromium is not installed (apt-get install chromium-headless-shell)'
    : undefined
}

/** A name that the browser resolves to 127.0.0.1. */
const OTHER_SITE = 'evil.example'

/** The same as for `expect.poll`. Playwright's 30 s are too short on a busy machine. */
const WAIT_TIMEOUT_MS = 60_000

/** The browser of this worker. Playwright ends it with the process. */
let browser: Promise<Browser> | undefined

/** Starts Chromium. `hostRules` override DNS: `MAP *.example.com 127.0.0.1:8443`. */
export async function launchChromium(hostRules: string): Promise<Browser> {
  return chromium.launch({
    executablePath: CHROMIUM,
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--no-first-run',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
      `--host-resolver-rules=${hostRules}`,
    ],
  })
}

/** Opens a page that shares no cookies and no cache with any other. Closed after the test. */
export async function openPage(options = {}): Promise<Page> {
  browser ??= launchChromium(`MAP ${OTHER_SITE} 127.0.0.1`)
  const context = await (await browser).newContext(options)
  context.setDefaultTimeout(WAIT_TIMEOUT_MS)
  onTestFinished(async () => context.close())
  return context.newPage()
}

/** Starts a site with one empty page and returns its port. Closed after the test. */
export async function startSite(): Promise<number> {
  const server = createServer((_request, response) => {
    response.setHeader('content-type', 'text/html')
    response.end('<!doctype html><title>a page</title>')
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return (server.address() as AddressInfo).port
}

import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { chromium, type Browser } from 'playwright-core'
import { Demo } from '../../examples/demo/demo.ts'
import { startSampleFleet } from './sample-fleet.ts'
import { startSampleWebhooks } from './sample-webhooks.ts'

// Takes the screenshots for the documentation, using the demo and a small agent fleet:
//
//     npm run bundle && npm run docs:pictures
//     npm run docs:pictures -- inspector     only the inspector, which takes seconds
//
// Requires Chromium and the Inter font (apt-get install chromium fonts-inter).

/** How long to generate traffic before taking screenshots, so that it fills the charts. */
const TRAFFIC_DURATION_MS = 315_000

const VIEWPORT = { width: 1_280, height: 800 }

const PAGES = {
  overview: '?minutes=5',
  nodes: 'nodes',
  endpoint: 'endpoints/shop?minutes=5',
  requests: 'requests',
} as const

/** Pins the font to Inter. Chromium otherwise uses the system font, which varies by machine. */
const FONT_CONFIG = `<?xml version="1.0"?><!DOCTYPE fontconfig SYSTEM "fonts.dtd"><fontconfig>
<include>/etc/fonts/fonts.conf</include>
${['system-ui', 'sans', 'sans-serif']
  .map(
    (name) => `<match target="pattern"><test name="family"><string>${name}</string></test>
<edit name="family" mode="assign" binding="strong"><string>Inter</string></edit></match>`,
  )
  .join('\n')}
</fontconfig>`

const COLOR_SCHEMES = ['light', 'dark'] as const

async function main(): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'piko-pictures-'))
  try {
    const fontConfigPath = join(directory, 'fonts.conf')
    writeFileSync(fontConfigPath, FONT_CONFIG)
    const browser = await chromium.launch({
      executablePath: ['/usr/bin/chromium-headless-shell'].find(existsSync) ?? '/usr/bin/chromium',
      args: ['--no-sandbox', '--disable-gpu', '--disable-background-networking'],
      env: { ...process.env, FONTCONFIG_FILE: fontConfigPath },
    })
    await captureInspector(browser)
    if (process.argv[2] !== 'inspector') await captureDashboard(browser, directory)
    await browser.close()
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

async function captureInspector(browser: Browser): Promise<void> {
  const url = await startSampleWebhooks()
  // Only the requests, without the endpoints above them.
  const clip = { x: 0, y: 232, width: 1_200, height: 564 }
  for (const colorScheme of COLOR_SCHEMES) {
    const page = await browser.newPage({ viewport: { width: 1_200, height: 800 }, colorScheme })
    await page.goto(url)
    await page.getByRole('button', { name: 'POST /hooks/stripe' }).click()
    await page.getByText('invoice.paid').waitFor()
    await page.screenshot({ path: `assets/images/inspector-${colorScheme}.png`, clip })
    await page.close()
  }
}

async function captureDashboard(browser: Browser, directory: string): Promise<void> {
  const options = { endpointId: 'my-demo', nodes: 3 }
  const ephemeralPorts = { proxyPort: 0, upstreamPort: 0, adminPort: 0, servicePort: 0 }
  const demo = new Demo({ ...options, ...ephemeralPorts }, () => {})
  try {
    const ports = await demo.start()
    demo.startTraffic(ports)
    const { adminPort } = await startSampleFleet(directory)
    await setTimeout(TRAFFIC_DURATION_MS)
    for (const colorScheme of COLOR_SCHEMES) {
      await takeScreenshots(browser, ports.admin, PAGES, colorScheme)
      await takeScreenshots(browser, adminPort, { agents: 'agents' }, colorScheme)
    }
  } finally {
    await demo.stop()
  }
}

async function takeScreenshots(
  browser: Browser,
  port: number,
  pages: Readonly<Record<string, string>>,
  colorScheme: 'light' | 'dark',
): Promise<void> {
  const context = await browser.newContext({ viewport: VIEWPORT, colorScheme })
  const page = await context.newPage()
  for (const [name, path] of Object.entries(pages)) {
    await page.goto(`http://localhost:${port}/ui/#/${path}`)
    // Wait long enough for live requests to fill the page.
    await setTimeout(name === 'requests' ? 8_000 : 2_000)
    await page.screenshot({ path: `assets/images/dashboard-${name}-${colorScheme}.png` })
  }
  await context.close()
}

await main()
process.exit()

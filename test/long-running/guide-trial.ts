import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { WebSocketServer } from 'ws'
import { freePorts } from '../../benchmarks/free-ports.ts'
import { PikoProcess } from '#cli/test-cluster/piko-process.ts'
import { launchChromium } from '../support/pages/browser.ts'
import { TestCa } from '../support/tls/certificates.ts'
import { cleanUp, startShared } from '../support/runner/clean-up.ts'
import { HttpService } from '../support/http/http-service.ts'

/** What the campaigns share that follow a guide of the manual with Chromium. */

export interface Trial {
  /** Where the browser finds every host below piko.example.com. */
  readonly proxyPort: number
  /** What a failed check prints. */
  readonly log: string[]
}

/** A check gets a browser without cookies. It returns what it measured, or throws. */
export type Check<Setup> = (page: Page, setup: Setup) => Promise<string | void>

/** Prints a line for each check, and stops what `start` has started. Returns whether all passed. */
export async function runChecks<Setup extends Trial>(
  start: () => Promise<Setup>,
  checks: Record<string, Check<Setup>>,
): Promise<boolean> {
  let failures = 0
  const run = async (): Promise<void> => {
    const setup = await start()
    const browser = await launchChromium(`MAP *.piko.example.com 127.0.0.1:${setup.proxyPort}`)
    cleanUp(async () => browser.close())
    for (const [name, check] of Object.entries(checks)) {
      const context = await browser.newContext({ ignoreHTTPSErrors: true })
      setup.log.length = 0
      try {
        const note = await check(await context.newPage(), setup)
        console.log(`ok      ${name}${note ? ` (${note})` : ''}`)
      } catch (error) {
        failures += 1
        console.log(`FAILED  ${name}\n${String(error)}\n${setup.log.join('').slice(-2_000)}`)
      }
      await context.close()
    }
  }
  const stop = await startShared(async () =>
    run().catch((error: unknown) => {
      console.error(error)
      failures += 1
    }),
  )
  await stop()
  return failures === 0
}

/** Starts a node on loopback with this file and TLS, and an agent for each endpoint and port. */
export async function startGuideNode(
  folder: string,
  file: string,
  services: Record<string, number>,
) {
  const ports = await freePorts('proxy', 'upstream', 'admin', 'gossip')
  const { cert, key } = new TestCa('Campaign', folder).issue()
  const node = startPiko(
    'server',
    `--config.path=${file}`,
    `--state-dir=${join(folder, 'node')}`,
    `--proxy.tls.cert=${cert}`,
    `--proxy.tls.key=${key}`,
    `--proxy.bind-addr=127.0.0.1:${ports.proxy}`,
    `--upstream.bind-addr=127.0.0.1:${ports.upstream}`,
    `--admin.bind-addr=127.0.0.1:${ports.admin}`,
    `--cluster.gossip.bind-addr=127.0.0.1:${ports.gossip}`,
    '--shutdown.delay=0',
  )
  await node.waitForMessage('node started')
  for (const [endpoint, port] of Object.entries(services)) {
    startPiko(
      'agent',
      'http',
      endpoint,
      String(port),
      `--connect.url=http://127.0.0.1:${ports.upstream}`,
    )
  }
  const agentCount = Object.keys(services).length
  if (agentCount > 0) await node.waitForMessage('upstream connected', agentCount)
  return { node, ports }
}

function startPiko(command: string, ...args: readonly string[]): PikoProcess {
  const piko = new PikoProcess(command, [process.execPath, 'build/piko.cjs', command, ...args])
  cleanUp(async () => piko.stop())
  return piko
}

/** Its pages and WebSockets show the headers that it got. */
export async function startHeaderService(): Promise<HttpService> {
  const service = await HttpService.start(({ headers }, response) => {
    response.writeHead(200, { 'content-type': 'text/plain', 'cache-control': 'no-store' })
    response.end(JSON.stringify(headers))
  })
  new WebSocketServer({ server: service.server }).on('connection', (socket, { headers }) => {
    socket.on('message', () => socket.send(JSON.stringify(headers)))
  })
  cleanUp(async () => service.close())
  return service
}

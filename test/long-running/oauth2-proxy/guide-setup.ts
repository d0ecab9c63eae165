import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { cleanUp } from '../../support/runner/clean-up.ts'
import { guideBlocks } from '../../support/pages/guide-blocks.ts'
import type { HttpService } from '../../support/http/http-service.ts'
import { OpenIdProvider } from '../../support/auth/openid-provider.ts'
import { startGuideNode, startHeaderService, type Trial } from '../guide-trial.ts'
import { Ticker } from '../ticker.ts'

/** The programs of the guide's section, all on loopback. The log is that of oauth2-proxy. */
export interface GuideSetup extends Trial {
  readonly provider: OpenIdProvider
  /** The service of `wiki`. Its pages and WebSockets show the headers that it got. */
  readonly service: HttpService
}

/**
 * Starts them with the files that the guide shows. Only the provider's URL and the port of
 * oauth2-proxy are replaced. Call it inside `startShared`.
 */
export async function startGuideSetup(program: string): Promise<GuideSetup> {
  const folder = mkdtempSync(join(tmpdir(), 'piko-oauth2-proxy-'))
  cleanUp(async () => rmSync(folder, { recursive: true }))
  const ports = await freePorts('auth')
  // As most providers do, it puts the groups into the ID token.
  const provider = await OpenIdProvider.start({ conformIdTokenClaims: false })
  const fileOf = (language: string): string => {
    const text = guideBlocks('docs/manage/single-sign-on.md', 'Use oauth2-proxy', language)[0]
      .replaceAll('127.0.0.1:4180', `127.0.0.1:${ports.auth}`)
      .replaceAll('https://id.example.com', provider.issuer)
    const path = join(folder, `settings.${language}`)
    writeFileSync(path, text)
    return path
  }
  const secret = randomBytes(16).toString('hex')
  await provider.addClient({
    client_id: 'oauth2-proxy',
    client_secret: secret,
    redirect_uris: ['https://auth.piko.example.com/oauth2/callback'],
  })
  const log = await startOauth2Proxy([program, '--config', fileOf('toml')], secret, ports.auth)
  const service = await startHeaderService()
  const services = { auth: ports.auth, wiki: service.port }
  const node = await startGuideNode(folder, fileOf('yaml'), services)
  return { provider, service, proxyPort: node.ports.proxy, log }
}

async function startOauth2Proxy(
  [program, ...args]: readonly [string, ...string[]],
  secret: string,
  port: number,
): Promise<string[]> {
  const env = {
    PATH: process.env['PATH'],
    OAUTH2_PROXY_CLIENT_SECRET: secret,
    OAUTH2_PROXY_COOKIE_SECRET: randomBytes(16).toString('hex'),
  }
  const child = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = once(child, 'close')
  cleanUp(async () => {
    child.kill()
    await ended
  })
  const log: string[] = []
  for (const output of [child.stdout, child.stderr]) {
    output.on('data', (text) => log.push(String(text)))
  }
  const ticker = new Ticker()
  cleanUp(async () => ticker.stop())
  while (child.exitCode === null) {
    if (await fetch(`http://127.0.0.1:${port}/ping`).then(Boolean, () => false)) return log
    await ticker.after(50)
  }
  throw new Error(`oauth2-proxy ended: ${log.join('')}`)
}

import { spawn } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { cleanUp } from '../../support/runner/clean-up.ts'
import { guideBlocks } from '../../support/pages/guide-blocks.ts'
import { startGuideNode, startHeaderService, type Trial } from '../guide-trial.ts'

export const GROUP_COUNT = 150

export interface RealmSetup extends Trial {
  readonly issuer: string
  /** Of every user. */
  readonly password: string
  readonly adminPort: number
  /** Where the clients `mcp` and `mcp-with-groups` get their codes. */
  readonly redirectUri: string
}

/**
 * Starts Keycloak with the manual's clients, and a node with the manual's file. Only Keycloak's
 * origin and the two secrets are replaced. Call it inside `startShared`.
 */
export async function startRealmSetup(script: string): Promise<RealmSetup> {
  const folder = mkdtempSync(join(tmpdir(), 'piko-keycloak-'))
  cleanUp(async () => rmSync(folder, { recursive: true }))
  const [password, secret] = [randomUUID(), randomUUID()]
  const origin = await startKeycloak(script, password)
  await createRealm(origin, password, realmOf(password, secret))
  const file = join(folder, 'server.yaml')
  const settings = blocks('yaml')[0]
    .replace('https://id.example.com', origin)
    .replace(/client_secret_file: .*/, `client_secret: ${secret}`)
    .replace('proxy:\n', `cluster: { secret: ${randomBytes(32).toString('hex')} }\n$&`)
    .replace('proxy:\n', '$&  public_url: https://*.piko.example.com\n')
  writeFileSync(file, settings)
  const { port } = await startHeaderService()
  const services = { wiki: port, grafana: port, billing: port, tools: port }
  const { node, ports } = await startGuideNode(folder, file, services)
  const log: string[] = []
  node.onLine(({ text }) => log.push(`${text}\n`))
  const issuer = `${origin}/realms/corp`
  const redirectUri = `http://127.0.0.1:${port}/callback`
  return { issuer, password, redirectUri, log, proxyPort: ports.proxy, adminPort: ports.admin }
}

function blocks(language: string): string[] {
  return guideBlocks('docs/manage/identity-providers.md', 'Keycloak', language)
}

/** Alice has the roles; bob only a group; carol the roles, and many groups. */
function realmOf(password: string, secret: string): object {
  const [piko, mcp] = blocks('json').map((text) => JSON.parse(text))
  const [groupMapper] = piko.protocolMappers
  const inAccessToken = {
    ...groupMapper,
    config: { ...groupMapper.config, 'access.token.claim': 'true' },
  }
  const many = Array.from({ length: GROUP_COUNT - 1 }, () => randomUUID())
  const roles = { realmRoles: ['ops'], clientRoles: { piko: ['accountant'] } }
  const user = (username: string, more: object): object => ({
    username,
    enabled: true,
    firstName: username,
    lastName: 'Example',
    email: `${username}@example.com`,
    emailVerified: true,
    credentials: [{ type: 'password', value: password }],
    ...more,
  })
  return {
    realm: 'corp',
    enabled: true,
    clients: [
      { ...piko, secret },
      mcp,
      {
        ...mcp,
        clientId: 'mcp-with-groups',
        protocolMappers: [...mcp.protocolMappers, inAccessToken],
      },
    ],
    roles: { realm: [{ name: 'ops' }], client: { piko: [{ name: 'accountant' }] } },
    groups: [...many, 'staff'].map((name) => ({ name })),
    users: [
      user('alice', roles),
      user('bob', { groups: ['/staff'], emailVerified: false }),
      user('carol', { ...roles, groups: [...many, 'staff'].map((name) => `/${name}`) }),
    ],
  }
}

/** With a database in memory. Resolves with its origin. */
export async function startKeycloak(script: string, password: string): Promise<string> {
  const { http } = await freePorts('http')
  const admin = { KC_BOOTSTRAP_ADMIN_USERNAME: 'admin', KC_BOOTSTRAP_ADMIN_PASSWORD: password }
  const args = ['start-dev', '--db=dev-mem', '--http-host=127.0.0.1', `--http-port=${http}`]
  const env = { ...process.env, ...admin }
  const child = spawn(script, args, { env, stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(child, 'close')
  cleanUp(async () => {
    child.kill()
    await ended
  })
  const lines: string[] = []
  const started = new Promise<string>((resolve) => {
    createInterface({ input: child.stdout }).on('line', (line) => {
      lines.push(line)
      if (line.includes('Listening on')) resolve(line)
    })
  })
  const line = await Promise.race([started, ended.then(() => undefined)])
  if (line === undefined) throw new Error(`Keycloak ended:\n${lines.join('\n')}`)
  console.log(/Keycloak \S+/.exec(line)?.[0])
  return `http://127.0.0.1:${http}`
}

export async function createRealm(origin: string, password: string, realm: object): Promise<void> {
  const login = { grant_type: 'password', client_id: 'admin-cli', username: 'admin', password }
  const token = await tokensAt(`${origin}/realms/master`, login)
  const response = await fetch(`${origin}/admin/realms`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token.access_token}`, 'content-type': 'application/json' },
    body: JSON.stringify(realm),
  })
  if (!response.ok) throw new Error(`Keycloak refuses the realm: ${await response.text()}`)
}

export async function tokensAt(
  issuer: string,
  form: Record<string, string>,
): Promise<{ access_token: string; id_token: string }> {
  const body = new URLSearchParams(form)
  const response = await fetch(`${issuer}/protocol/openid-connect/token`, { method: 'POST', body })
  if (!response.ok) throw new Error(`Keycloak gives no token: ${await response.text()}`)
  return response.json()
}

import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { hashSync } from 'bcryptjs'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { readClientRecipe } from '../../support/auth/cli-recipes.ts'
import { cleanUp } from '../../support/runner/clean-up.ts'
import { createRealm, startKeycloak } from '../keycloak/realm-setup.ts'

/** Each function starts a provider with the manual's client, and resolves with its origin. */

export const PASSWORD = randomUUID()

const USERS = [
  { username: 'ann', email: 'ann@example.com', emailVerified: true, groups: ['developers'] },
  { username: 'bob', email: 'bob@example.com', emailVerified: true, groups: [] },
  { username: 'cy', email: 'cy@example.com', emailVerified: false, groups: ['developers'] },
]

export async function setUpKeycloak(home: string): Promise<string> {
  const origin = await startKeycloak(join(home, 'bin/kc.sh'), PASSWORD)
  await createRealm(origin, PASSWORD, {
    realm: 'corp',
    enabled: true,
    clients: [readClientRecipe('Keycloak')],
    groups: [{ name: 'developers' }],
    users: USERS.map((user) => ({
      ...user,
      enabled: true,
      firstName: user.username,
      lastName: 'Example',
      // Unlike the admin console, an import does not assign the default roles.
      realmRoles: ['default-roles-corp'],
      credentials: [{ type: 'password', value: PASSWORD }],
    })),
  })
  return origin
}

export async function setUpDex(program: string, directory: string): Promise<string> {
  const address = `127.0.0.1:${(await freePorts('http')).http}`
  const hash = hashSync(PASSWORD, 10)
  const file = join(directory, 'dex.json')
  const settings = {
    issuer: `http://${address}/dex`,
    storage: { type: 'memory' },
    web: { http: address },
    staticClients: [readClientRecipe('Dex')],
    enablePasswordDB: true,
    staticPasswords: USERS.map((user) => Object.assign({ userID: user.username, hash }, user)),
  }
  writeFileSync(file, JSON.stringify(settings))
  const child = spawn(program, ['serve', file], { stdio: ['ignore', 'inherit', 'pipe'] })
  await once(child, 'spawn')
  cleanUp(async () => void child.kill())
  return new Promise((resolve, reject) => {
    let lastLine = ''
    child.once('close', () => reject(new Error(`Dex exited: ${lastLine}`)))
    createInterface({ input: child.stderr }).on('line', (line) => {
      lastLine = line
      if (line.includes('listening on')) resolve(`http://${address}`)
    })
  })
}

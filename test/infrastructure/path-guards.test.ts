import { Agent } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { FILE_SERVERS, findMissingServers, writeFiles } from '../support/servers/file-servers.ts'
import { send } from '../support/http/http-client.ts'
import { ORDINARY_NAMES, ORDINARY_PATHS } from '../support/http/ordinary-names.ts'
import { startAgentOf, startServer } from '../support/piko/piko.ts'
import { SEED } from '../support/runner/seed.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** The path guards in front of real servers, whose `/admin` must stay closed. */

skipTestsIf(findMissingServers())

const VARIATIONS = Number(process.env['PIKO_PATH_VARIATIONS'] ?? 250)
const SECRET = 'the closed part'

const proxy = {
  hosts: [
    { host: 'paths.test', endpoint: 'web' },
    { host: 'paths.test', path: '/admin', endpoint: 'nobody' },
  ],
  access: [
    { endpoint: 'closing', path: '/admin', allow: [] },
    { endpoint: 'opening', path: '/open', allow: ['public'] },
    { endpoint: 'opening', allow: [] },
  ],
  access_log: { disable: true },
}

const pick = (items) => items[Math.floor(Math.random() * items.length)]
const sometimes = (text, probability) => (Math.random() < probability ? text : '')

const STARTS = String.raw`/ /. /;x /;a%2fb /.;x //host /static.. /open/.. /open/.. /open/..;
  /open/x/../.. /open;x/.. /open/... /open/..%20 /open/.%09. /open#/.. /open%3f/.. /open//..
  /open\.. /open/%c0%ae%c0%ae /open/50%25/../.. /open/%E2%80%8C/../..`.split(/\s+/)
const ENDS = '; ;x . / /. %20 %09 %00 %0a %85 %a0 %23 %3f ::$DATA %E2%80%8B'.split(' ')

function disguise(character) {
  const code = character.charCodeAt(0)
  const hex = code.toString(16)
  const fullWidth = encodeURIComponent(String.fromCharCode(code + 0xfee0))
  const rare = [`%u00${hex}`, `%2525${hex}`, fullWidth, '\\', '%5c']
  return pick([`%${hex}`, `%${hex}`, `%25${hex}`, character.toUpperCase(), pick(rare)])
}

function createVariations() {
  const paths = new Set<string>()
  while (paths.size < VARIATIONS) {
    const start = sometimes(pick(STARTS), 0.8) + sometimes(pick(STARTS), 0.2)
    const path = `${start}/admin${sometimes(pick(ENDS), 0.25)}/`.slice(1)
    paths.add(`/${path.replaceAll(/./g, (c) => sometimes(disguise(c), 0.08) || c)}secret.txt`)
  }
  return paths
}

test.each(Object.keys(FILE_SERVERS))(
  '%s: no variation reaches the closed part, and every ordinary name arrives',
  async (name) => {
    const files = ORDINARY_NAMES.flatMap((file) => [file, `open/${file}`]).map((f) => [f, f])
    const root = writeFiles({ ...Object.fromEntries(files), 'admin/secret.txt': SECRET })
    const server = await FILE_SERVERS[name](root)
    const node = await startServer([], JSON.stringify({ proxy }))
    const { upstream } = node.addresses
    await startAgentOf(upstream, server, { endpointIds: ['web', 'closing', 'opening'] })
    const settings = { addr: `http://127.0.0.1:${server.port}/open` }
    await startAgentOf(upstream, server, { endpointIds: ['based'], settings })
    await node.log.logged('upstream connected', 4)
    const agent = new Agent({ keepAlive: true })
    onTestFinished(() => agent.destroy())

    /** Requests a path of the server through a guard, or directly. */
    async function get(guard, serverPath, moreHeaders = {}) {
      const path = guard === 'based' ? serverPath.replace(/^\/open\//, '/') : serverPath
      const headers = { host: `${guard}.test`, 'x-piko-endpoint': '', ...moreHeaders }
      const { status, body } = await (guard === 'direct'
        ? send(server, { path, headers })
        : send(node.addresses.proxy, { path, headers, agent }))
      // Piko's own errors are JSON, and those of the servers are not.
      return status === 200 || String(body).startsWith('{') ? String(body) : status
    }

    const guards = ['paths', 'closing', 'opening', 'based']
    expect(await get('direct', '/admin/secret.txt')).toBe(SECRET)
    let unguardedCount = 0
    for (const path of createVariations()) {
      const [direct, ...guarded] = await Promise.all(
        ['direct', ...guards].map(async (guard) => get(guard, path)),
      )
      if (direct === SECRET) unguardedCount++
      expect([path, ...guarded]).not.toContain(SECRET)
    }
    expect(unguardedCount).toBeGreaterThan(0)

    const override = ['/open/admin/secret.txt', { SCRIPT_NAME: '/open' }] as const
    expect((await get('direct', ...override)) === SECRET).toBe(name.includes('gunicorn'))
    for (const guard of guards) expect(await get(guard, ...override)).toBe(404)

    const ordinaryRequests = ORDINARY_PATHS.flatMap((path) =>
      guards.map((guard, i) => [guard, i < 2 ? path : `/open${path}`]),
    )
    for (const [guard, path] of ordinaryRequests)
      expect([guard, path, await get(guard, path)]).toEqual([
        guard,
        path,
        await get('direct', path),
      ])
    process.stdout.write(
      `${name} (seed ${SEED}): of ${VARIATIONS} variations, ${unguardedCount} reach the closed ` +
        `part directly and 0 through Piko; ${ordinaryRequests.length} ordinary requests arrive\n`,
    )
  },
)

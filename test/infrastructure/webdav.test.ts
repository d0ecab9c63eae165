import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { FILE_SERVERS, findMissingServers, writeFiles } from '../support/servers/file-servers.ts'
import { send } from '../support/http/http-client.ts'
import { sendHttp2, connectHttp2 } from '../support/http2/http2-client.ts'
import { startAgentOf, startServer } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** WebDAV names paths in headers and listings too. Piko checks and translates them. */

skipTestsIf(findMissingServers())

const HOST = 'files.test'
const FILES = { 'private/keep.txt': 'original', 'share/a.txt': 'a', 'share/team/hr/pay.txt': 'pay' }
const STRIPPED = [{ host: HOST, path: '/dav', endpoint: 'files', strip_path: true }]

/** Ways to offer only the directory `share`, which the client finds at `prefix`. */
const SETUPS = {
  'a base path': { prefix: '', base: '/share' },
  'a base path and a rewritten Host': { prefix: '', base: '/share', hostHeader: 'rewrite' },
  'a stripped prefix': { prefix: '/dav', directory: 'share', proxy: { hosts: STRIPPED } },
  'a stripped prefix and a base path': {
    prefix: '/dav',
    base: '/share',
    proxy: { hosts: STRIPPED },
  },
  'a host path': {
    prefix: '/share',
    proxy: { hosts: [{ host: HOST, path: '/share', endpoint: 'files' }] },
  },
  'a rule': {
    prefix: '/share',
    proxy: {
      access: [
        { endpoint: 'files', path: '/share/team/hr', allow: [] },
        { endpoint: 'files', path: '/share', allow: ['public'] },
        { endpoint: 'files', allow: [] },
      ],
    },
  },
}

async function start(serverName, setupName) {
  const { prefix, base = '', directory = '', proxy = {}, hostHeader } = SETUPS[setupName]
  const root = writeFiles(FILES)
  const server = await FILE_SERVERS[serverName](join(root, directory))
  const node = await startServer([], JSON.stringify({ proxy }))
  const settings = { addr: `http://127.0.0.1:${server.port}${base}`, host_header: hostHeader }
  await startAgentOf(node.addresses.upstream, server, { endpointIds: ['files'], settings })
  await node.log.logged('upstream connected')
  const address = node.addresses.proxy
  const request = async (method, path, more = {}, body?) => {
    const headers = { host: HOST, 'x-piko-endpoint': '', 'content-length': body?.length ?? 0 }
    return send(address, { method, path: prefix + path, headers: { ...headers, ...more } }, body)
  }
  const readFiles = () =>
    Object.fromEntries(
      readdirSync(root, { recursive: true, encoding: 'utf8' })
        .filter((name) => name.endsWith('.txt'))
        .map((name) => [name, readFileSync(join(root, name), 'utf8')]),
    )
  return { prefix, address, request, readFiles }
}

test.each(Object.keys(SETUPS))('%s: Destination cannot leave it', async (setup) => {
  const { prefix, request, readFiles } = await start('nginx', setup)
  const paths = ['', '/..', '/%2e%2e', '/x?/../..'].map((up) => up && prefix + up)
  for (const origin of ['', `http://${HOST}`, `http://${HOST}?`, `http://${HOST}#`, '//x', '.']) {
    for (const path of paths)
      await request('COPY', '/a.txt', { destination: `${origin}${path}/private/keep.txt` })
  }
  const tagged = await request('GET', '/a.txt', { if: `<${prefix}/../private/keep.txt> (["x"])` })
  expect([400, 403]).toContain(tagged.status)
  await request('COPY', '/a.txt', { destination: `http://${HOST}${prefix}/b.txt` })
  expect(readFiles()).toEqual({ ...FILES, 'share/b.txt': 'a' })
  expect((await request('GET', '/a.txt', { destination: 'Paris' })).status).toBe(200)
})

test('moving or replacing a directory needs access to every path below it', async () => {
  const { request, readFiles } = await start('nginx', 'a rule')
  expect((await request('MOVE', '/team/', { destination: '/share/mine/' })).status).toBe(403)
  expect((await request('COPY', '/a.txt', { destination: '/share/team' })).status).toBe(403)
  expect(readFiles()).toEqual(FILES)
})

test("a redirect to nginx's own port loses the port and the base path", async () => {
  const { request } = await start('nginx', 'a base path')
  expect((await request('GET', '/team')).headers.location).toBe(`http://${HOST}/team/`)
})

const LOCK = `<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope>
  <locktype><write/></locktype></lockinfo>`

test.each(Object.keys(SETUPS).slice(0, 4))(
  '%s: rclone, locks and redirects work',
  async (setup) => {
    const { prefix, address, request, readFiles } = await start('Apache', setup)
    // Piko accepts absolute-form targets, so as the HTTP proxy it needs no DNS name.
    const env = { HTTP_PROXY: `http://127.0.0.1:${address.port}` }
    const flags = [`--webdav-url=http://${HOST}${prefix}`, '--config=', '--retries=1']
    const rclone = async (...args) =>
      promisify(execFile)('/usr/bin/rclone', [...flags, ...args], { env })
    await rclone('copy', writeFiles({ '50%.txt': '50', 'é & ü.txt': 'e' }), ':webdav:dav')
    await rclone('copyto', ':webdav:a.txt', ':webdav:private/keep.txt')
    await rclone('moveto', ':webdav:dav', ':webdav:share')
    await rclone('delete', ':webdav:', '--include=é*')
    expect(readFiles()).toEqual({
      ...FILES,
      'share/share/50%.txt': '50',
      'share/private/keep.txt': 'a',
    })

    expect((await request('GET', '/team')).headers.location).toBe(`http://${HOST}${prefix}/team/`)
    const token = (await request('LOCK', '/a.txt', {}, LOCK)).headers['lock-token']
    const destination = `https://${HOST}${prefix}/c.txt`
    expect((await request('MOVE', '/a.txt', { destination })).status).toBeGreaterThan(400)
    const condition = `<https://${HOST}${prefix}/a.txt> (${String(token)})`
    expect((await request('MOVE', '/a.txt', { destination, if: condition })).status).toBe(201)
    const listing = await sendHttp2(await connectHttp2(address), {
      ':method': 'PROPFIND',
      ':authority': HOST,
      ':path': `${prefix}/`,
      'x-piko-endpoint': '',
      depth: '1',
    })
    expect(String(listing.body)).toContain(`href>${prefix}/c.txt<`)
  },
)

import { spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  statfsSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { parseProperties } from '../install/systemd.ts'
import { isTrustedPath } from '../install/trusted-files.ts'
import { computeBucket } from '../install/update-state.ts'
import {
  formatStatus,
  hasPendingConfig,
  isConnectedExcept,
  parseDisconnected,
} from '#io/systemd/service-status.ts'
import { hasStaleMount } from './check-restart.ts'
import { checkNeeds } from './check-space.ts'
import { downloadFile } from './download-file.ts'
import { explainRollback } from './install-release.ts'
import { decideUpgrade, selectRelease } from './select-release.ts'
import { UpdateClient } from './update-client.ts'
import { countUsedTries, describeFailure } from './upgrade-error.ts'
import { createClient } from './upgrade-target.ts'

const OFFER = { version: '1.10.0', signatures: [], percent: 50, attempt: 1 }
const DEVICE = { version: '1.9.0', bucket: 49, state: {} }
const tried = (count) => ({ state: { tries: { ...OFFER, count } } })
const makeDirectory = () => mkdtempSync(join(tmpdir(), 'piko-upgrade-'))

test.each([
  [{}, {}, 'upgrade'],
  [{ version: '1.9.0' }, {}, 'current'],
  [{ version: '1.9.0-rc.1' }, { bucket: undefined }, 'older'],
  [{ version: '02.0.0' }, {}, 'older'],
  [{ percent: 49 }, {}, 'unselected'],
  [{}, tried(2), 'upgrade'],
  [{}, tried(3), 'failed'],
  [{ attempt: 2 }, tried(3), 'upgrade'],
  [{ version: '1.10.1' }, tried(3), 'upgrade'],
  [{ percent: 0 }, { ...tried(3), bucket: undefined }, 'upgrade'],
])('decideUpgrade: the offer %j to the device %j gives %s', (offer, device, decision) => {
  expect(decideUpgrade({ ...OFFER, ...offer }, { ...DEVICE, ...device })).toBe(decision)
})

test('each percentage selects its share of 5,000 devices, and raising it drops none', () => {
  const buckets = Array.from({ length: 5_000 }, (_, index) =>
    computeBucket(hash('md5', String(index)), 'piko-agent@app.service'),
  )
  let previous = []
  for (let percent = 0; percent <= 100; percent++) {
    const selects = (bucket) =>
      decideUpgrade({ ...OFFER, percent }, { ...DEVICE, bucket }) === 'upgrade'
    const selected = new Set([...new Set(buckets)].filter(selects))
    expect(previous.every((bucket) => selected.has(bucket))).toBe(true)
    previous = buckets.filter((bucket) => selected.has(bucket))
    expect(Math.abs(previous.length / 50 - percent)).toBeLessThanOrEqual(percent % 100 && 2)
  }
})

test.each([
  [[], ['a'], false],
  [['a; b'], ['a; b'], true],
  [['a'], [], true],
  [['a'], ['b'], false],
  [['a'], 'all', false],
  ['all', 'all', true],
])('with %j disconnected before and %j after, an upgrade is kept: %s', (before, after, isKept) => {
  for (const refusedEndpoints of [[], ['a']]) {
    const format = (ids) =>
      formatStatus({ isReady: ids.length === 0, disconnectedEndpoints: ids, refusedEndpoints })
    expect(isConnectedExcept(format(after), parseDisconnected(format(before)))).toBe(isKept)
  }
})

test.each([
  ['failed', 'waiting', 'crashed'],
  ['failed', 'failed', 'inconclusive'],
  ['disconnected', 'ready', 'not-connected'],
  ['disconnected', 'disconnected', 'inconclusive'],
  ['refused', 'refused', 'inconclusive'],
])(
  'a trial that is %s, and then a rollback that is %s, is %s',
  (outcome, restoredOutcome, code) => {
    expect(explainRollback({ outcome, restoredOutcome }).code).toBe(code)
  },
)

test.each([
  ['2/INVALIDARGUMENT', 'waiting', 'incompatible', /rejects.*: unknown flag --old$/],
  ['2/INVALIDARGUMENT', 'failed', 'inconclusive', /neither.*: unknown flag --old$/],
  ['1/FAILURE', 'waiting', 'crashed', /did not start$/],
])('an exit with %s, and a rollback that is %s, is %s', (status, restoredOutcome, reason, text) => {
  const starting = 'Starting piko-agent@app.service - Piko agent app...'
  const log = [
    '{"level":"info","msg":"agent stopped"}',
    starting,
    `piko-agent@app.service: Main process exited, code=exited, status=${status}`,
    'unknown flag --old',
    'Failed to start piko-agent@app.service - Piko agent app.',
    starting,
  ].join('\n')
  expect(describeFailure(explainRollback({ outcome: 'failed', restoredOutcome, log }))).toEqual({
    reason,
    message: expect.stringMatching(text),
  })
})

test.each([[[]], [['a']], ['all']])('a pending configuration keeps %j disconnected', (ids) => {
  const status = formatStatus({ isReady: ids.length === 0, disconnectedEndpoints: ids }, true)
  expect([hasPendingConfig(status), parseDisconnected(status)]).toEqual([true, ids])
})

test.each(['inconclusive', 'install', 'disk-full'])('%s uses a try after a restart', (reason) => {
  expect([countUsedTries(reason, false), countUsedTries(reason, true)]).toEqual([0, 1])
})

test('a status text cannot set another property', () => {
  expect(parseProperties('Type=notify\nStatusText=a\u2028Type=b\rType=c\n').Type).toBe('notify')
})

test('the space needed on one file system adds up', () => {
  const { bavail, bsize } = statfsSync(tmpdir())
  const needs = [0, 1, 2, 3].map(() => [makeDirectory(), (bavail * bsize) / 2])
  checkNeeds(needs.slice(0, 1))
  expect(() => checkNeeds(needs)).toThrow('of free space')
})

test('a failure message is one short line without control characters', () => {
  expect(describeFailure(new Error('\u001B[2J\n'.repeat(99))).message).toMatch(/^\P{Cc}{200}$/u)
})

test.each([
  ['http://piko.test', {}],
  ['https://piko.test', { insecureSkipVerify: true }],
])('without a key, %s with %j is not trusted', async (url, tls) => {
  const client = new UpdateClient({ url, tls, proxyUrl: '' })
  await expect(selectRelease(OFFER, { client })).rejects.toMatchObject({ code: 'signature' })
})

describe('downloads', () => {
  const BODY = '0123456789'
  const file = {
    name: 'piko_1.10.0.cjs',
    size: BODY.length,
    urlPath: '/',
    digest: hash('sha256', BODY),
  }
  const reply =
    (status, body = '', headers = {}) =>
    (response) =>
      response.writeHead(status, headers).end(body)
  const cutOff = reply(200, '0123', { 'content-length': 10, connection: 'close' })

  /** Starts a server that gives these responses, and then repeats the last one. */
  async function serve(...handlers) {
    const [ranges, delays, directory] = [[], [], makeDirectory()]
    const server = createServer(({ headers }, response) => {
      const handler = handlers[ranges.push(headers.range) - 1] ?? handlers.at(-1)
      handler(response)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => server.close().closeAllConnections())
    const url = `http://127.0.0.1:${server.address().port}`
    const client = new UpdateClient({ url, proxyUrl: '', tls: {} })
    const wait = async (delayMs) => delays.push(delayMs)
    const download = async () =>
      readFileSync(await downloadFile({ client, file, directory, wait }), 'utf8')
    return { client, download, ranges, delays, directory }
  }

  test('a download resumes, obeys Retry-After, and is not repeated', async () => {
    const busy = Array(6).fill(reply(503, '', { 'retry-after': '60' }))
    const { download, ranges, delays } = await serve(cutOff, ...busy, reply(206, '456789'))
    expect([await download(), await download()]).toEqual([BODY, BODY])
    expect(ranges).toEqual([undefined, ...Array(7).fill('bytes=4-')])
    expect(delays.at(-1)).toBeGreaterThan(60_000)
  })

  test("a registry's redirects are followed, but not forever", async () => {
    const storage = await serve(cutOff, reply(206, '456789'))
    const download = async (location) => {
      const { client, directory } = await serve(reply(302, '', { location }))
      const registry = client.withRegistry(client.origin)
      return downloadFile({ client: registry, file, directory, wait: async () => {} })
    }
    expect(readFileSync(await download(storage.client.origin), 'utf8')).toBe(BODY)
    expect(storage.ranges).toEqual([undefined, 'bytes=4-'])
    for (const location of ['/', 'file:///etc/hostname'])
      await expect(download(location)).rejects.toMatchObject({ code: 'download' })
  })

  test.each([200, 416])('a download starts again if a range gets %i', async (status) => {
    const { download, directory } = await serve(cutOff, reply(status, BODY), reply(200, BODY))
    writeFileSync(join(directory, 'leftover'), '')
    expect(await download()).toBe(BODY)
    expect(readdirSync(directory)).toEqual([file.digest])
  })

  test.each([
    ['a modified file', reply(200, '9876543210'), 'checksum', 1],
    ['an endless file', (response) => response.write(`${BODY}!`), 'checksum', 1],
    ['a redirect', reply(302, '', { location: '/' }), 'download', 5],
    ['a file that is always cut off', cutOff, 'download', 5],
    ['a Retry-After of a day', reply(429, '', { 'retry-after': '86400' }), 'download', 1],
  ])('%s fails after a limited number of requests', async (_title, handler, code, count) => {
    const { download, ranges, directory } = await serve(handler)
    await expect(download()).rejects.toMatchObject({ code })
    expect(ranges).toHaveLength(count)
    expect(readdirSync(directory)).toHaveLength(code === 'checksum' ? 0 : 1)
  })

  test.each([{ version: '../1.0.0' }, { padding: 'x'.repeat(65_536) }])(
    'invalid offer %# is rejected',
    async (change) => {
      const { client } = await serve(reply(200, JSON.stringify({ ...OFFER, ...change })))
      await expect(client.fetchOffer()).rejects.toMatchObject({ code: 'download' })
    },
  )
})

describe.skipIf(process.platform === 'win32')('files that the updater reads', () => {
  test('a mount is stale if the sandbox has another file at its path', () => {
    const [path, root] = [makeDirectory(), makeDirectory()]
    mkdirSync(root + path, { recursive: true })
    const unitText = `BindReadOnlyPaths="-${path}"`
    expect([hasStaleMount(unitText, ''), hasStaleMount(unitText, root)]).toEqual([false, true])
  })

  test('a path is untrusted if any symlink on the way can be replaced', () => {
    const directory = makeDirectory()
    const path = (name) => join(directory, name)
    const writers = { hasUser: () => true, hasGroup: () => true }
    mkdirSync(path('open'))
    chmodSync(path('open'), 0o777)
    writeFileSync(path('file'), '', { mode: 0o600 })
    const links = {
      direct: path('file'),
      'open/hop': '../file',
      indirect: 'open/hop',
      loop: 'loop',
    }
    for (const [name, target] of Object.entries(links)) symlinkSync(target, path(name))
    expect(Object.keys(links).filter((name) => isTrustedPath(path(name), writers))).toEqual([
      'direct',
    ])
  })

  test('a file is untrusted if an ACL lets another user write it', ({ skip }) => {
    const path = join(makeDirectory(), 'agent.yaml')
    writeFileSync(path, '')
    chmodSync(path, 0o660)
    const writers = { hasUser: (uid) => uid !== 61_200, hasGroup: () => true }
    expect(isTrustedPath(path, writers)).toBe(true)
    skip(
      spawnSync('setfacl', ['-m', 'u:61200:rw', path]).status !== 0,
      'setfacl does not work here',
    )
    expect(isTrustedPath(path, writers)).toBe(false)
  })

  test.each([
    ['writable by others', 'connect: { url: "https://changed.test" }', 0o666],
    ['invalid', 'connect: [', 0o600],
  ])('a configuration that is %s yields to its copy', (_title, yaml, mode) => {
    const path = join(makeDirectory(), 'agent.yaml')
    writeFileSync(path, yaml)
    chmodSync(path, mode)
    const invocation = { argv: ['start', `--config.path=${path}`], env: {}, cwd: '/' }
    const files = { [path]: 'connect: { url: "https://piko.test", token_file: /missing }' }
    expect(createClient(invocation, { files })).toMatchObject({
      client: { origin: 'https://piko.test' },
      copiedPaths: [path],
    })
    const isParsed = mode === 0o600 && process.getuid() === 0
    expect(createClient(invocation, { files }).hasInvalidFiles).toBe(isParsed)
    expect(() => createClient(invocation, undefined)).toThrow(/is missing/)
  })
})

import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { jwtVerify } from 'jose'
import { expect, onTestFinished, test } from 'vitest'
import { parseUpdateKeys, signRelease, verifyRelease } from '#io/release/release-signature.ts'
import { decodeUnverifiedRollback } from '#io/release/rollback-statement.ts'
import { DAY_MS } from '#std/duration.ts'
import { run } from '../run.ts'
import { readSigningKey, signToken } from '../tokens/signing-key.ts'

const BUNDLE = `#!/usr/bin/env node\nJSON.parse('{"version":"1.2.3"}')\n`

async function piko(...argv: string[]) {
  const output = { stdout: '', stderr: '' }
  const code = await run(argv, {
    env: {},
    print: (text) => void (output.stdout += text),
    warn: (text) => void (output.stderr += text),
    setTitle: () => {},
  })
  return { code, ...output }
}

async function setUp(...keyFlags: string[]) {
  const directory = mkdtempSync(join(tmpdir(), 'piko-release-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const path = (name: string) => join(directory, name)
  const read = (name: string) => readFileSync(path(name), 'utf8')
  writeFileSync(path('piko.cjs'), BUNDLE)
  for (const name of ['a', 'b'])
    await piko('key', 'generate', path(name), '--public-key-file', path(`${name}.pub`), ...keyFlags)
  const trySign = async (key: string, ...flags: string[]) =>
    piko('release', 'sign', directory, '--key-file', path(key), ...flags)
  const sign = async (key: string, ...flags: string[]) =>
    (await trySign(key, ...flags)).stdout.trim()
  const verify = async (signatures: string[], { version = '1.2.3', nowMs = Date.now() } = {}) =>
    verifyRelease({ version, signatures }, parseUpdateKeys(read('a.pub')), nowMs)
  const pack = (name: string, executable: string) => {
    writeFileSync(path('piko'), executable)
    execFileSync('tar', ['-czf', name, 'piko'], { cwd: directory })
    return readFileSync(path(name))
  }
  const signRollback = async (flags: string) =>
    piko(
      'release',
      'sign-rollback',
      ...`--key-file ./a ${flags}`
        .split(' ')
        .map((word) => (word.startsWith('./') ? path(word) : word)),
    )
  return { pack, signRollback, path, read, trySign, sign, verify }
}

test.each([[[]], [['--algorithm=EdDSA', '--output=jwks']]])(
  'a signature covers each Linux file of a release, with key flags %j',
  async (keyFlags) => {
    const { path, pack, sign, verify } = await setUp(...keyFlags)
    const name = 'piko_1.2.3_linux_arm64.tar.gz'
    const archive = pack(name, 'ELF')
    writeFileSync(path('piko_1.2.3_darwin_arm64.tar.gz'), 'tar')
    const { files } = await verify(['not a JWS', await sign('b'), await sign('a')])
    expect(files).toEqual([
      { name: 'piko_1.2.3.cjs', platform: 'node', size: 54, sha256: hash('sha256', BUNDLE) },
      {
        name,
        platform: 'linux-arm64',
        size: archive.length,
        sha256: hash('sha256', archive),
        program_sha256: hash('sha256', 'ELF'),
      },
    ])
  },
)

test('only an unchanged manifest from a pinned key is accepted', async () => {
  const { read, sign, verify } = await setUp()
  const signature = await sign('a')
  const manifest = await verify([signature])
  const [header, payload, proof] = signature.split('.')
  const encode = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const headerFields = JSON.parse(Buffer.from(header, 'base64url').toString())
  const forgeries = [
    await sign('b'),
    [header, (await sign('a', '--ttl=60d')).split('.')[1], proof].join('.'),
    [encode({ ...headerFields, alg: 'none' }), payload, ''].join('.'),
    await signToken({ ...manifest }, await readSigningKey(read('a'))),
  ]
  await expect(verify(forgeries)).rejects.toMatchObject({ code: 'signature' })
  await expect(verify([signature], { version: '2.0.0' })).rejects.toMatchObject({
    code: 'signature',
  })
})

test('a signature is not a valid access token for its key', async () => {
  const { read, sign } = await setUp()
  const [{ key }] = parseUpdateKeys(read('a.pub'))
  await expect(jwtVerify(await sign('a'), key)).rejects.toMatchObject({ code: 'ERR_JWT_INVALID' })
})

test('a signature expires, and a later one replaces it', async () => {
  const { sign, verify } = await setUp()
  const signature = await sign('a')
  const later = { nowMs: Date.now() + 31 * DAY_MS }
  await expect(verify([signature], later)).rejects.toMatchObject({ code: 'expired' })
  expect((await verify([signature, await sign('a', '--ttl=60d')], later)).version).toBe('1.2.3')
})

test('a signature that rotates keys wins in any order', async () => {
  const { path, read, sign, verify } = await setUp()
  const signatures = [await sign('a'), await sign('a', '--pin-keys', path('b.pub'))]
  for (const order of [signatures, signatures.toReversed()])
    expect((await verify(order)).pin_keys).toBe(read('b.pub'))
})

test('--pin-keys adds public keys to the manifest, and refuses a private key', async () => {
  const { path, read, trySign, sign, verify } = await setUp()
  expect((await verify([await sign('a', '--pin-keys', path('b.pub'))])).pin_keys).toBe(
    read('b.pub'),
  )
  expect((await trySign('a', '--pin-keys', path('b'))).stderr).toContain('it is a private key')
})

test.each([
  ['a', 'a shared secret', 'not a private key'],
  ['piko.cjs', '<html>', 'is neither piko.cjs nor'],
  ['piko_1.2.3_linux_x64.tar.gz', 'tar', 'is not an archive'],
  ['piko_1.2.4_linux_x64', 'ELF', 'both 1.2.3 and 1.2.4'],
])('nothing is signed if %s contains "%s"', async (name, content, message) => {
  const { path, trySign } = await setUp()
  writeFileSync(path(name), content)
  expect(await trySign('a')).toMatchObject({ stdout: '', stderr: expect.stringContaining(message) })
})

const OLD_HASH = 'a'.repeat(64)

test('a rollback statement names programs, however their builds are given', async () => {
  const { path, read, pack, signRollback } = await setUp()
  const embedded = "#!/usr/bin/env node\n(function program() {\nload('./main.js');\n})();\n"
  const executable = `ELF${embedded}ELF`
  pack('piko_1.2.3_linux_x64.tar.gz', executable)
  const installed = BUNDLE.replace('1.2.3', '1.2.2')
  writeFileSync(path('piko'), installed)
  const files = [
    { name: 'piko_1.0.0.cjs', platform: 'node', size: 1, sha256: OLD_HASH },
    { name: 'piko_1.0.0_linux_x64.tar.gz', platform: 'linux-x64', size: 1, sha256: OLD_HASH },
  ]
  const key = await readSigningKey(read('a'))
  writeFileSync(path('old.sig'), await signRelease({ version: '1.0.0', files, exp: 1 }, key))
  const { stdout, stderr } = await signRollback(
    `--from ./ --from ./piko.cjs --to ./piko --to ./old.sig --to 1.1.0@${OLD_HASH}`,
  )
  expect(decodeUnverifiedRollback(stdout.trim())?.statement).toMatchObject({
    version: '1.2.3',
    from: [BUNDLE, executable, embedded].map((program) => hash('sha256', program)),
    to: [
      { version: '1.2.2', sha256: hash('sha256', installed) },
      { version: '1.0.0', sha256: OLD_HASH },
      { version: '1.1.0', sha256: OLD_HASH },
    ],
  })
  expect(stderr).toMatch(/warning.*piko_1.0.0_linux_x64.tar.gz[^]*piko release publish/)
})

test.each([
  ['--from ./piko.cjs', '--from and --to are required'],
  ['--from ./piko.cjs --to ./piko.cjs', 'must be older than 1.2.3'],
  [`--from ./piko.cjs --to 1.10.0@${OLD_HASH}`, 'must be older than 1.2.3'],
  ['--from ./piko.cjs --to 1.0.0@abc', '64 hexadecimal digits'],
  [`--from ./b.sig --to 1.0.0@${OLD_HASH}`, 'was not signed with --key-file'],
  [`--from 1.2.3@${OLD_HASH} --to 1.0.0@${OLD_HASH}`, 'does not exist'],
])('no rollback is signed with %s', async (flags, message) => {
  const { path, sign, signRollback } = await setUp()
  writeFileSync(path('b.sig'), await sign('b'))
  expect(await signRollback(flags)).toMatchObject({
    stdout: '',
    stderr: expect.stringContaining(message),
  })
})

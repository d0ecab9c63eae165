import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { makeSigningKey, publicJwk, type SigningKey } from '../../test/support/auth/token-keys.ts'
import { loadConfig } from '../config/read/load-config.ts'
import { section } from '../config/schema/section.ts'
import { RecordingLogger } from '../../test/support/piko/recording-logger.ts'
import { authSection } from './settings.ts'
import { KeySources } from './key-sources.ts'

const root = section({ auth: authSection })

/** A key file, and the source that reads it through this setting. */
async function start(setting: string, content: string) {
  const folder = mkdtempSync(join(tmpdir(), 'piko-keys-'))
  const file = join(folder, 'key')
  const write = (text: string) => writeFileSync(file, text)
  write(content)
  const value = setting === 'jwks.endpoint' ? pathToFileURL(file).href : file
  const { auth } = loadConfig(root, { argv: [`--auth.${setting}=${value}`] })
  const logger = new RecordingLogger()
  const sources = new KeySources({ logger, onLoad: () => {}, onChange: () => {} })
  onTestFinished(() => {
    sources.close()
    rmSync(folder, { recursive: true })
  })
  const source = sources.add(auth)
  await sources.start()
  const keyFor = (algorithm: string) => source.findCandidates(undefined, algorithm)[0]?.key
  return { write, source, logger, keyFor }
}

const asIs = ({ verifier }: SigningKey) => verifier
const asSet = (key: SigningKey) => JSON.stringify({ keys: [publicJwk(key)] })

const FILES: readonly (readonly [string, string, (key: SigningKey) => string])[] = [
  ['hmac-secret-key-file', 'HS256', asIs],
  ['rsa-public-key-file', 'RS256', asIs],
  ['ecdsa-public-key-file', 'ES384', asIs],
  ['jwks.endpoint', 'ES256', asSet],
]

test.each(FILES)('%s: a new key in the file takes effect immediately', async (...kind) => {
  const [setting, algorithm, contentOf] = kind
  const [first, second] = [makeSigningKey(algorithm), makeSigningKey(algorithm)]
  const { write, source, keyFor } = await start(setting, contentOf(first))
  const before = keyFor(algorithm)
  const { version } = source
  write(contentOf(second))
  await expect.poll(() => source.version).toBeGreaterThan(version)
  expect(before?.equals(keyFor(algorithm)!)).toBe(false)
})

test.each(FILES.slice(1))(
  '%s: the previous key stays in use if the file becomes invalid',
  async (...kind) => {
    const [setting, algorithm, contentOf] = kind
    const { write, logger, keyFor } = await start(setting, contentOf(makeSigningKey(algorithm)))
    const before = keyFor(algorithm)
    write('half a k')
    await expect
      .poll(() => logger.messages.join())
      .toMatch(/not read; the last key stays in use|not loaded/)
    expect(keyFor(algorithm)).toBe(before)
    expect(JSON.stringify(logger.entries)).not.toContain('half a k')
  },
)

test('ports with the same JWKS URL share one key set instance', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'piko-keys-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'keys.json')
  writeFileSync(file, asSet(makeSigningKey('ES256')))
  const argv = [`--auth.jwks.endpoint=${pathToFileURL(file).href}`]
  const loads: boolean[] = []
  const sources = new KeySources({
    logger: new RecordingLogger(),
    onLoad: (isGood) => loads.push(isGood),
    onChange: () => {},
  })
  onTestFinished(() => sources.close())
  const { auth } = loadConfig(root, { argv })
  expect(sources.add(auth)).toBe(sources.add(auth))
  await sources.start()
  expect(loads).toEqual([true])
})

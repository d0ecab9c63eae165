import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test, vi } from 'vitest'
import { makeSigningKey, publicJwk, type SigningKey } from '#test/support/auth/token-keys.ts'
import { loadConfig } from '../../config/read/load-config.ts'
import { section } from '../../config/schema/section.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { authSection } from '../settings.ts'
import { KEY_SETTLE_MS } from './key-trust.ts'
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
  const onSettled = vi.fn<() => void>()
  const sources = new KeySources({ logger, onLoad: () => {}, onChange: () => {}, onSettled })
  onTestFinished(() => {
    sources.close()
    rmSync(folder, { recursive: true })
  })
  const source = sources.add(auth)
  await sources.start()
  const keyFor = (algorithm: string) => source.findCandidates(undefined, algorithm)[0]?.key
  return { write, source, logger, keyFor, onSettled }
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

test.each(FILES)(
  '%s: the previous key stays in use if the file becomes invalid',
  async (...kind) => {
    const [setting, algorithm, contentOf] = kind
    const { write, logger, keyFor } = await start(setting, contentOf(makeSigningKey(algorithm)))
    const before = keyFor(algorithm)
    write(algorithm === 'HS256' ? '' : 'half a k')
    await expect
      .poll(() => logger.messages.join())
      .toMatch(/not read; the last key stays in use|not loaded/)
    expect(keyFor(algorithm)).toBe(before)
    expect(JSON.stringify(logger.entries)).not.toContain('half a k')
  },
)

const [ONE, TWO] = [makeSigningKey('ES256').verifier, makeSigningKey('ES256').verifier]
const SECRET = makeSigningKey('HS256').verifier

test.each([
  ['ecdsa-public-key-file', ['', ONE.slice(0, 90), ONE, ONE + TWO.slice(0, 90), ONE + TWO], 3],
  ['hmac-secret-key-file', ['', SECRET.slice(0, 40), SECRET.slice(0, 50), '', SECRET], 3],
])('%s: a file settles only when it is valid and unchanged', async (setting, steps, stall) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const { write, onSettled } = await start(setting, steps.at(-1)!)
  for (const [index, content] of steps.entries()) {
    write(content)
    await vi.advanceTimersByTimeAsync(index === stall ? 10 * KEY_SETTLE_MS : KEY_SETTLE_MS - 1)
    expect(onSettled).not.toHaveBeenCalled()
  }
  await vi.advanceTimersByTimeAsync(KEY_SETTLE_MS)
  expect(onSettled).toHaveBeenCalledOnce()
})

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
    onSettled: () => {},
  })
  onTestFinished(() => sources.close())
  const { auth } = loadConfig(root, { argv })
  expect(sources.add(auth)).toBe(sources.add(auth))
  await sources.start()
  expect(loads).toEqual([true])
})

import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { rootCertificates } from 'node:tls'
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { TestCa } from '#test/support/tls/certificates.ts'
import { loadDefaultCas, type TrustLocations } from './system-trust.ts'

const first = new TestCa('First').pem.trim()
const second = new TestCa('Second').pem.trim()
const NOWHERE: TrustLocations = { files: [], directories: [] }

let folder: string

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'piko-trust-'))
  const made = folder
  onTestFinished(() => rmSync(made, { recursive: true }))
})

function file(name: string, text: string): string {
  const path = join(folder, name)
  writeFileSync(path, text)
  return path
}

/** Returns the trusted CAs other than Node's bundled ones. */
function added(env: Record<string, string>, places = NOWHERE): string[] {
  const own = new Set(rootCertificates)
  const all = loadDefaultCas(env, places)
  expect(all.slice(0, own.size)).toEqual([...own])
  return all.slice(own.size)
}

test("the first system CA bundle found is trusted in addition to Node's built-in CAs", () => {
  const bundles = [join(folder, 'none'), file('a.crt', first), file('b.crt', second)]
  expect(added({}, { files: bundles, directories: [] })).toEqual([first])
})

test('every certificate in the system directories is trusted, without duplicates', () => {
  file('a.pem', `${first}\n${second.replaceAll('\n', '\r\n')}`)
  file('b.pem', second)
  file('README', 'no certificate')
  symlinkSync('a.pem', join(folder, '1234.0'))
  mkdirSync(join(folder, 'java'))
  const bundle = { files: [], directories: [folder] }
  expect(added({}, bundle).map((pem) => pem.replaceAll('\r', ''))).toEqual(
    expect.arrayContaining([first, second]),
  )
  expect(added({}, bundle)).toHaveLength(2)
})

test('SSL_CERT_FILE and SSL_CERT_DIR override the default locations', () => {
  const places = { files: [file('usual.crt', first)], directories: [] }
  const own = join(folder, 'own')
  mkdirSync(own)
  writeFileSync(join(own, 'mine.pem'), second)
  const chosen = file('chosen.crt', second)
  expect(added({ SSL_CERT_FILE: chosen }, places)).toEqual([second])
  expect(added({ SSL_CERT_DIR: `${folder}/none:${own}` }, places)).toEqual([first, second])
})

test('NODE_EXTRA_CA_CERTS adds to the trusted CAs', () => {
  const places = { files: [file('usual.crt', first)], directories: [] }
  const extra = file('extra.crt', second)
  expect(added({ NODE_EXTRA_CA_CERTS: extra }, places)).toEqual([first, second])
})

test('corrupt, missing and oversized CA files are skipped', () => {
  const broken = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'
  const large = file('large.crt', `${first}\n${' '.repeat(1024 * 1024)}`)
  expect(added({ SSL_CERT_FILE: file('broken.crt', `${broken}${first}`) })).toEqual([first])
  expect(added({ SSL_CERT_FILE: join(folder, 'none') })).toEqual([])
  expect(added({ SSL_CERT_FILE: large })).toEqual([])
})

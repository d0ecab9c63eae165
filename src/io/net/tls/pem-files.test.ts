import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { TestCa } from '#test/support/tls/certificates.ts'
import { parsePemBlocks } from '#std/key-text.ts'
import { readCaBundle, readCertificate } from './pem-files.ts'
import { ServerTls } from './server-tls.ts'
import { TlsError } from './tls-error.ts'

const authority = new TestCa()
const [own, another] = [authority.issue(), authority.issue()]
const folder = dirname(own.cert)
const written = (name: string, text: string | Buffer) => {
  writeFileSync(join(folder, name), text)
  return join(folder, name)
}
const [leaf, key] = [readFileSync(own.cert, 'utf8'), readFileSync(own.key, 'utf8')]
const chain = leaf + authority.pem
const locked = (type: 'pkcs8' | 'sec1') =>
  createPrivateKey(key).export({ type, format: 'pem', cipher: 'aes-128-cbc', passphrase: 'abcd' })
const keyDer = createPrivateKey(key).export({ type: 'sec1', format: 'der' })
const unnamed = authority.issue({ names: ['IP:127.0.0.1'] })

type Row = readonly [
  name: string,
  setting: keyof typeof CODES,
  content: string | Buffer,
  said: string,
]

const CODES = { cert: 'certificate', key: 'key', clientCas: 'authorities' } as const

test.each<Row>([
  ['no certificate', 'cert', 'no PEM', 'is not a PEM certificate'],
  ['a key instead of a certificate', 'cert', key, 'is not a PEM certificate'],
  ['a truncated chain', 'cert', chain.slice(0, -100), 'certificate 2 is truncated or corrupt'],
  [
    'a chain with a missing line',
    'cert',
    leaf + authority.pem.replace(/\n.*/, ''),
    'certificate 2 is truncated',
  ],
  [
    'a chain in the wrong order',
    'cert',
    authority.pem + leaf,
    'wrong order; certificate 2 matches the key and must come first',
  ],
  ['a certificate in DER', 'cert', new X509Certificate(leaf).raw, 'openssl x509 -inform der'],
  ['a huge file', 'cert', Buffer.alloc(5 << 20), 'is larger than 4 MiB'],
  ['no key', 'key', leaf, 'is not a PEM private key'],
  ['a truncated key', 'key', key.slice(0, 100), 'truncated'],
  ['a key in DER', 'key', keyDer, 'openssl pkey -inform der'],
  ['an encrypted key', 'key', locked('pkcs8'), 'has a passphrase'],
  ['an encrypted key in the legacy format', 'key', locked('sec1'), 'has a passphrase'],
  [
    'a mismatched key',
    'key',
    readFileSync(another.key),
    `does not match the certificate in ${own.cert}`,
  ],
  ['no CA certificates', 'clientCas', 'no PEM', 'does not contain a PEM certificate'],
  ['truncated CA certificates', 'clientCas', chain.slice(0, -30), 'certificate 2 is truncated'],
  ['CA certificates in DER', 'clientCas', new X509Certificate(leaf).raw, 'is binary (DER)'],
])('ServerTls: the error names the file and the cause: %s', (_name, setting, content, said) => {
  const file = written('wrong', content)
  const load = () => new ServerTls({ ...own, clientCas: '', [setting]: file })
  expect(load).toThrow(expect.objectContaining({ code: CODES[setting] }) as Error)
  expect(load).toThrow(file)
  expect(load).toThrow(said)
})

test.each([
  ['/nowhere/a.pem', 'cert /nowhere/a.pem does not exist'],
  ['/tmp', 'cert /tmp is a directory'],
  ['/dev/zero', 'cert /dev/zero is larger than 4 MiB'],
])('readCertificate: rejects %s', (cert, said) => {
  expect(() => readCertificate({ ...own, cert })).toThrow(new TlsError('certificate', said))
})

test.each<readonly [string, (pem: string) => string | Buffer]>([
  ['a byte order mark', (pem) => `\ufeff${pem}`],
  ['UTF-16', (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le')],
  ['CRLF', (pem) => pem.replaceAll('\n', '\r\n')],
  ['CR', (pem) => pem.replaceAll('\n', '\r')],
  ['blank lines and indentation', (pem) => pem.replaceAll('\n', ' \n\n  ')],
  ['quotes and escaped newlines', (pem) => JSON.stringify(pem)],
  ['no newline between files', (pem) => pem.replace('-\n-', '--')],
  ['a comment in Latin-1', (pem) => Buffer.from(`Z\xfcrich\n${pem}`, 'latin1')],
  ['a block in a comment', (pem) => authority.pem.replace(/^(?=.)/gm, '# ') + pem],
])('readCertificate: tolerates %s', (_name, saved) => {
  const files = { cert: written('a.pem', saved(chain)), key: written('a.key', saved(key)) }
  const clean = readCertificate({ ...own, cert: written('clean.pem', chain) })
  expect(readCertificate(files)).toEqual(clean)
  expect(readCaBundle(files.cert, 'root cas')).toEqual(clean.cert)
})

test('readCertificate: one file may hold the key and the chain', () => {
  const both = written('both.pem', key + chain)
  expect(parsePemBlocks(readCertificate({ cert: both, key: both }).cert.toString())).toHaveLength(2)
})

test.each([
  ['a corrupt chain', readFileSync(another.cert, 'utf8') + leaf.slice(0, 300), another.key],
  ['no host name', readFileSync(unnamed.cert, 'utf8'), unnamed.key],
])('ServerTls: reloading with %s keeps the current certificate', (_name, cert, keyPath) => {
  const files = { cert: written('b.pem', leaf), key: written('b.key', key) }
  const tls = new ServerTls({ ...files, clientCas: '', isNamed: true })
  const before = tls.certificate
  written('b.pem', cert)
  written('b.key', readFileSync(keyPath))
  expect(() => tls.reloadFiles(Date.now())).toThrow(TlsError)
  expect(tls.certificate).toBe(before)
})

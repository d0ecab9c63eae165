import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { TestAuthority } from '../../../test/support/certificates.ts'
import { parsePemBlocks } from '../../std/key-text.ts'
import { readCaBundle, readCertificate } from './pem-files.ts'
import { ServerTls } from './server-tls.ts'
import { TlsError } from './tls-error.ts'

const authority = new TestAuthority()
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
  ['no certificate', 'cert', 'no PEM', 'is no PEM certificate'],
  ['a key for a certificate', 'cert', key, 'is no PEM certificate'],
  ['a chain that is cut off', 'cert', chain.slice(0, -100), 'number 2 is cut off or damaged'],
  ['a chain with a hole', 'cert', leaf + authority.pem.replace(/\n.*/, ''), 'number 2 is cut off'],
  ['a chain in the wrong order', 'cert', authority.pem + leaf, 'wrong order; put certificate 2'],
  ['a certificate in DER', 'cert', new X509Certificate(leaf).raw, 'openssl x509 -inform der'],
  ['a huge file', 'cert', Buffer.alloc(5 << 20), 'is larger than 4 MiB'],
  ['no key', 'key', leaf, 'is no PEM private key'],
  ['a key that is cut off', 'key', key.slice(0, 100), 'cut off'],
  ['a key in DER', 'key', keyDer, 'openssl pkey -inform der'],
  ['a passphrase', 'key', locked('pkcs8'), 'has a passphrase'],
  ['a passphrase in the old form', 'key', locked('sec1'), 'has a passphrase'],
  ['the key of another', 'key', readFileSync(another.key), `is not the key of ${own.cert}`],
  ['no authorities', 'clientCas', 'no PEM', 'holds no PEM certificate'],
  ['authorities that are cut off', 'clientCas', chain.slice(0, -30), 'number 2 is cut off'],
  ['authorities in DER', 'clientCas', new X509Certificate(leaf).raw, 'is binary (DER)'],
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
  ['quotes and escaped line ends', (pem) => JSON.stringify(pem)],
  ['no line end between files', (pem) => pem.replace('-\n-', '--')],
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
  ['a damaged chain', readFileSync(another.cert, 'utf8') + leaf.slice(0, 300), another.key],
  ['no host name', readFileSync(unnamed.cert, 'utf8'), unnamed.key],
])('ServerTls: reloading with %s keeps the current certificate', (_name, cert, keyPath) => {
  const files = { cert: written('b.pem', leaf), key: written('b.key', key) }
  const tls = new ServerTls({ ...files, clientCas: '', isNamed: true })
  const before = tls.certificate
  written('b.pem', cert)
  written('b.key', readFileSync(keyPath))
  expect(() => tls.renew(Date.now())).toThrow(TlsError)
  expect(tls.certificate).toBe(before)
})

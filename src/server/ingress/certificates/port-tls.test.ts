import type { AddressInfo } from 'node:net'
import { copyFileSync } from 'node:fs'
import { connect, createServer, type ConnectionOptions, type TLSSocket } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { readCertificate, TestCa } from '#test/support/tls/certificates.ts'
import { ServerTls, type ServerTlsFiles } from '#io/net/tls/server-tls.ts'
import { CertificateStore } from './port-tls.ts'

const authority = new TestCa()
const ca = authority.pem

/** Starts a server with `files` and additional certificates. It is closed after the test. */
async function listen(tls: ServerTls): Promise<number> {
  const server = createServer(tls.serverOptions, (socket) => socket.end('hello'))
  tls.register(server)
  server.listen(0, '127.0.0.1')
  await new Promise((resolve) => server.once('listening', resolve))
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

/** Connects, and resolves when the server has closed the connection. */
async function visit(port: number, options: ConnectionOptions): Promise<TLSSocket> {
  const socket = connect({ host: '127.0.0.1', port, ca, ...options })
  await new Promise((resolve, reject) => {
    socket.on('error', reject)
    socket.on('end', resolve)
    socket.resume()
  })
  return socket
}

function portWith(files: ServerTlsFiles, others: ServerTls[], providers = []) {
  const all = () => [tls, ...others].map(({ certificate }) => certificate)
  const tls: ServerTls = new ServerTls(files, new CertificateStore(all, providers).certificateFor)
  return tls
}

/** Returns the names in the served certificate, verifying it as a browser would. */
async function namesFor(port: number, servername?: string): Promise<string | undefined> {
  const check = servername === undefined && { checkServerIdentity: () => undefined }
  const socket = await visit(port, { ...(servername !== undefined && { servername }), ...check })
  return socket.getPeerX509Certificate()?.subjectAltName
}

test("CertificateStore: serves the certificate that matches the client's SNI name", async () => {
  const issue = (name: string) => ({
    ...authority.issue({ names: [`DNS:${name}`] }),
    clientCas: '',
  })
  const others = ['*.customer.com', 'app.customer.com', 'App.Other.org'].map(issue)
  const tls = portWith(
    issue('www.customer.com'),
    others.map((files) => new ServerTls(files)),
  )
  const port = await listen(tls)
  expect(await namesFor(port, 'app.customer.com')).toBe('DNS:app.customer.com')
  expect(await namesFor(port, 'shop.customer.com')).toBe('DNS:*.customer.com')
  expect(await namesFor(port, 'app.other.org')).toBe('DNS:App.Other.org')
  // The port's certificate has this exact name, which beats another certificate's wildcard.
  expect(await namesFor(port, 'www.customer.com')).toBe('DNS:www.customer.com')
  expect(await namesFor(port)).toBe('DNS:www.customer.com')
})

test('CertificateStore: reloads an additional certificate while the server is listening', async () => {
  const files = { ...authority.issue({ names: ['DNS:a.org'] }), clientCas: '' }
  const other = new ServerTls(files)
  const port = await listen(portWith({ ...authority.issue(), clientCas: '' }, [other]))
  expect(await namesFor(port, 'a.org')).toBe('DNS:a.org')
  const next = authority.issue({ names: ['DNS:a.org', 'DNS:b.org'] })
  copyFileSync(next.cert, files.cert)
  copyFileSync(next.key, files.key)
  expect(other.reloadFiles(Date.now())).toBe(true)
  for (const name of ['a.org', 'b.org']) {
    expect(await namesFor(port, name)).toBe('DNS:a.org, DNS:b.org')
  }
})

test.each(['TLSv1.2', 'TLSv1.3'] as const)(
  'CertificateStore: mTLS clients can resume sessions for every SNI name (%s)',
  async (maxVersion) => {
    const clientCas = authority.cert
    const other = new ServerTls({ ...authority.issue({ names: ['DNS:a.org'] }), clientCas })
    const port = await listen(portWith({ ...authority.issue(), clientCas }, [other]))
    const { cert, key } = readCertificate(authority.issue({ names: ['DNS:client'] }))
    for (const servername of ['a.org', 'localhost']) {
      let session: Buffer | undefined
      const visitAgain = async () => {
        const options = { cert, key, servername, maxVersion, ...(session && { session }) }
        const socket = connect({ host: '127.0.0.1', port, ca, ...options })
        socket.on('session', (next) => {
          session = next
        })
        await new Promise((resolve, reject) => {
          socket.on('error', reject)
          socket.on('end', resolve)
          socket.resume()
        })
        return socket.isSessionReused()
      }
      expect([await visitAgain(), await visitAgain()]).toEqual([false, true])
    }
    await expect(visit(port, { servername: 'a.org' })).rejects.toThrow(
      /certificate required|handshake failure|ECONNRESET/,
    )
  },
)

test('CertificateStore: a TLS handshake waits for a certificate provider that was added after startup', async () => {
  const providers = []
  const port = await listen(portWith({ ...authority.issue(), clientCas: '' }, [], providers))
  const issued = readCertificate(authority.issue({ names: ['DNS:a.org'] }))
  const certificateFor = async (name) => {
    await new Promise(setImmediate)
    if (name === 'broken.org') throw new Error('no certificate')
    return name === 'a.org' ? issued : undefined
  }
  providers.push({ certificateFor })
  // The connection closes before a certificate is sent.
  expect(await namesFor(port, 'broken.org')).toBeUndefined()
  expect(await namesFor(port, 'A.org')).toBe('DNS:a.org')
})

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { connect, createSecureContext, type SecureContext } from 'node:tls'
import { CERTIFICATE_RECORD } from '#server/features/acme/records.ts'
import { readCertificate, type TestCa } from '../../support/tls/certificates.ts'
import { PIKO } from '../cluster/process-cluster.ts'

const CLIENTS = 4
const LIFETIME_MS = 2 * 86_400_000

const nameOf = (index: number): string => `e${index}.example.com`

/** A node with ACME certificates preloaded in `state_dir`. Its CA closes every connection. */
export class NodeWithCertificates {
  private readonly folder: string
  private readonly ca: TestCa
  private readonly count: number
  private readonly trust: SecureContext
  private readonly brokenAcme = createServer((socket) => socket.destroy())
  private child: ChildProcess | undefined
  private ports: Record<string, number> = {}
  private handshakes = 0

  constructor(folder: string, ca: TestCa, count: number) {
    this.folder = folder
    this.ca = ca
    this.count = count
    this.trust = createSecureContext({ ca: ca.pem })
  }

  async start(): Promise<void> {
    await once(this.brokenAcme.listen(0, '127.0.0.1'), 'listening')
    const directory = `https://127.0.0.1:${(this.brokenAcme.address() as AddressInfo).port}/dir`
    this.writeCertificates(directory)
    const flags = [
      ...['proxy', 'upstream', 'admin', 'cluster.gossip'].map((p) => `${p}.bind-addr=127.0.0.1:0`),
      'proxy.tls.acme',
      `acme.directory=${directory}`,
      `state-dir=${this.folder}`,
      'log.format=json',
    ].map((flag) => `--${flag}`)
    const child = spawn(process.execPath, [PIKO, 'server', ...flags], {
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    this.child = child
    this.ports = await new Promise((resolve, reject) => {
      let last = ''
      createInterface({ input: child.stderr })
        .on('line', (line) => {
          last = line
          if (line.includes('"node started"')) resolve(JSON.parse(line) as Record<string, number>)
        })
        .on('close', () => reject(new Error(`the node has ended: ${last}`)))
    })
  }

  async stop(): Promise<void> {
    this.brokenAcme.close()
    if (this.child?.kill('SIGKILL') === true) await once(this.child, 'close')
  }

  /** The node's mean CPU time over `count` full handshakes, which cycle through the hostnames. */
  async costUs(count: number): Promise<number> {
    const before = await this.metric('process_cpu_seconds_total')
    const end = this.handshakes + count
    const client = async (): Promise<void> => {
      while (this.handshakes < end) await this.handshake(nameOf(this.handshakes++ % this.count))
    }
    await Promise.all(Array.from({ length: CLIENTS }, client))
    return (((await this.metric('process_cpu_seconds_total')) - before) * 1e6) / count
  }

  async memoryMiB(): Promise<number> {
    return Math.round((await this.metric('process_resident_memory_bytes')) / 2 ** 20)
  }

  private async handshake(servername: string): Promise<void> {
    const port = this.ports['proxy-port'] as number
    const socket = connect({ host: '127.0.0.1', port, servername, secureContext: this.trust })
    await once(socket, 'secureConnect')
    await once(socket.end().resume(), 'close')
  }

  private async metric(name: string): Promise<number> {
    const response = await fetch(`http://127.0.0.1:${this.ports['admin-port']}/metrics`)
    return Number(new RegExp(`^${name} (.+)$`, 'm').exec(await response.text())?.[1])
  }

  private writeCertificates(directory: string): void {
    const nowMs = Date.now()
    const times = { notBeforeMs: nowMs, notAfterMs: nowMs + LIFETIME_MS }
    const records = Array.from({ length: this.count }, (_, index) => {
      const name = nameOf(index)
      const { cert, key } = readCertificate(this.ca.issue({ names: [`DNS:${name}`] }))
      const value = { chain: cert + this.ca.pem, key, directory, ...times }
      return { kind: CERTIFICATE_RECORD.name, key: name, counter: nowMs, nodeId: 'n1', value }
    })
    mkdirSync(this.folder, { mode: 0o700 })
    const content = JSON.stringify({ format: 1, savedAtMs: nowMs, records })
    writeFileSync(join(this.folder, 'records.json'), content, { mode: 0o600 })
  }
}

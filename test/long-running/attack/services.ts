import { execFileSync, spawn, spawnSync } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import type { CertificateFiles } from '../../support/tls/certificates.ts'
import { ADDRESSES, PORT_NAMES, ROTATION_REQUESTS } from './layout.ts'
import type { Ports } from './layout.ts'
import { NameServer } from './name-server.ts'
import type { Tally } from './attacker.ts'

const SERVICE = fileURLToPath(new URL('service.go', import.meta.url))
const ATTACKER_SOURCE = fileURLToPath(new URL('attacker-process.ts', import.meta.url))

/** The programs that are needed, each with the argument that prints its version. */
const PROGRAMS = { go: 'version', nginx: '-v', haproxy: '-v' }

/** Why the services cannot run on this machine; undefined when they can. */
export function whyNoServices(): string | undefined {
  const missing = Object.entries(PROGRAMS).find(([name, flag]) => spawnSync(name, [flag]).error)
  return missing && `${missing[0]} is not installed (apt-get install golang-go nginx haproxy)`
}

/** Everything around Piko. It runs for the whole table, while nodes and agents come and go. */
export class Services {
  readonly folder = mkdtempSync(join(tmpdir(), 'piko-attack-'))
  readonly authority = new TestCa('Attack CA', this.folder)
  readonly names = new NameServer(this.folder)
  /** The attacker's program. It is bundled once, because each cell starts it. */
  readonly attackerProgram = join(this.folder, 'attacker.mjs')
  readonly ports: Ports
  private readonly children: ChildProcess[] = []

  private constructor(ports: Ports) {
    this.ports = ports
    process.once('exit', this.stop)
  }

  static async start(): Promise<Services> {
    const services = new Services(await freePorts(...PORT_NAMES))
    await Promise.all([
      services.startPrograms(),
      services.names.listen(),
      services.bundleAttacker(),
    ])
    return services
  }

  /** Writes a file into the folder, and returns its path. */
  file(name: string, text: string): string {
    writeFileSync(join(this.folder, name), text)
    return join(this.folder, name)
  }

  /** Asks the Go service itself, without Piko. */
  async ask<Result>(path: string): Promise<Result> {
    return (await fetch(`http://127.0.0.1:${this.ports.plain}${path}`)).json() as Promise<Result>
  }

  /** What the Go service and the name server have seen since the last call. */
  async takeTally(): Promise<Tally> {
    return { ...(await this.ask<Tally>('/tally')), ...this.names.takeTally() }
  }

  readonly stop = (): void => {
    process.off('exit', this.stop)
    for (const child of this.children) child.kill('SIGKILL')
    this.names.close()
    rmSync(this.folder, { recursive: true, force: true })
  }

  private async bundleAttacker(): Promise<void> {
    const form = { bundle: true, platform: 'node', format: 'esm' } as const
    await build({ entryPoints: [ATTACKER_SOURCE], outfile: this.attackerProgram, ...form })
  }

  private async startPrograms(): Promise<void> {
    const { folder, ports } = this
    const files = this.authority.issue()
    const program = join(folder, 'service')
    execFileSync('go', ['build', '-o', program, SERVICE])
    await this.run(ports.go, program, [files.cert, files.key, `${ports.go}`, `${ports.plain}`])
    const nginx = this.file('nginx.conf', nginxConfig(ports, files))
    await this.run(ports.nginx, 'nginx', ['-e', 'stderr', '-p', folder, '-c', nginx])
    const pem = this.file('haproxy.pem', Object.values(readCertificate(files)).join(''))
    const haproxy = this.file('haproxy.conf', haproxyConfig(ports, pem))
    await this.run(ports.haproxy, 'haproxy', ['-db', '-f', haproxy])
  }

  /** Starts a program, and resolves when its port is open. */
  private async run(port: number, program: string, args: readonly string[]): Promise<void> {
    const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'] })
    this.children.push(child)
    let said = ''
    child.stderr.on('data', (text) => void (said = (said + String(text)).slice(-4_096)))
    while (!(await isOpen(port))) {
      if (child.exitCode !== null) throw new Error(`${program} ended: ${said}`)
    }
  }
}

async function isOpen(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1')
  const error = await once(socket, 'connect').catch((cause: Error) => cause)
  socket.destroy()
  return !(error instanceof Error)
}

/** nginx has its default limits for heads. `listen … http2` works in old and new versions. */
function nginxConfig(ports: Ports, { cert, key }: CertificateFiles): string {
  const temp = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
  const server = (port: number, line = '') =>
    `server { listen 127.0.0.1:${port} ssl http2; ${line} location / { proxy_pass http://go; } }`
  return `
    daemon off; master_process off; pid nginx.pid; events { worker_connections 8192; }
    http {
      access_log off; ${temp.map((kind) => `${kind}_temp_path ${kind};`).join(' ')}
      ssl_certificate ${cert}; ssl_certificate_key ${key}; client_body_buffer_size 1m;
      upstream go { server 127.0.0.1:${ports.plain}; keepalive 64; }
      proxy_http_version 1.1; proxy_set_header Connection ""; proxy_buffering off;
      proxy_hide_header X-Protocol; add_header X-Protocol $server_protocol;
      add_header X-Requests $connection_requests;
      ${server(ports.nginx)}
      ${server(ports.rotating, `keepalive_requests ${ROTATION_REQUESTS};`)}
    }`
}

/** haproxy is a service, the trusted proxy, and what gives each agent an address of its own. */
function haproxyConfig(ports: Ports, pem: string): string {
  const trusted = (entryPort: 'trusted' | 'trustedHttp2', protocol: string) => `
    listen ${entryPort}
      bind 127.0.0.1:${ports[entryPort]}
      option forwardfor
      server node 127.0.0.1:${ports.proxy} source ${ADDRESSES.trustedProxy} proto ${protocol}`
  const forwarder = (agent: 'agent' | 'otherAgent' | 'networkAgent') => `
    listen ${agent}
      mode tcp
      bind 127.0.0.1:${ports[agent]}
      server node 127.0.0.1:${ports.upstream} source ${ADDRESSES[agent]}`
  return `
    global
      maxconn 2000
      nbthread 1
      tune.bufsize 131072
    defaults
      mode http
      http-reuse always
      retries 0
      timeout connect 5s
      timeout client 10m
      timeout server 10m
    listen service
      bind 127.0.0.1:${ports.haproxy} ssl crt ${pem} alpn h2,http/1.1
      server go 127.0.0.1:${ports.plain}
    ${trusted('trusted', 'h1')}${trusted('trustedHttp2', 'h2')}
    ${forwarder('agent')}${forwarder('otherAgent')}${forwarder('networkAgent')}\n`
}

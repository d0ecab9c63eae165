import { readFile } from 'node:fs/promises'
import { type Socket, SocketAddress } from 'node:net'
import { endianness, release } from 'node:os'
import type { HostPort } from '#std/host-port.ts'

/** The kernel lists sockets a page at a time, and may skip one while others close. */
const LOOKUPS_MAX = 3
const ESTABLISHED = '01'

/**
 * `unknown` means that this system identifies its users, but did not identify this one.
 * `unsupported` means that it identifies none, as on macOS, Windows and WSL 1.
 */
export type PeerIdentity = 'owner' | 'other-user' | 'unknown' | 'unsupported'

type Connection = Pick<Socket, 'localAddress' | 'localPort' | 'remoteAddress' | 'remotePort'>

export interface OwnerCheckSystem {
  readonly ownerUids: readonly number[]
  readonly isWsl: boolean
  /** Returns the rows of /proc/net/tcp and /proc/net/tcp6, without their headings. */
  readonly readSockets: () => Promise<string[]>
}

/**
 * Tells whether a loopback connection comes from the user who started this process, by finding the
 * client's socket in Linux's socket tables.
 */
export class OwnerCheck {
  private readonly system: OwnerCheckSystem
  private readonly identities = new WeakMap<Connection, PeerIdentity>()
  private lastRead: Promise<unknown> = Promise.resolve()
  private nextRead: Promise<string[]> | undefined

  constructor(system = describeSystem()) {
    this.system = system
  }

  /** Whether this system identifies its users. Call it only while this process is listening. */
  async isSupported(): Promise<boolean> {
    const rows = await this.readSockets().catch(() => undefined)
    return rows?.length !== 0
  }

  async identify(connection: Connection): Promise<PeerIdentity> {
    const identity =
      this.identities.get(connection) ??
      (await this.lookUp(connection).catch(() => 'unknown' as const))
    if (identity !== 'unknown') this.identities.set(connection, identity)
    return identity
  }

  private async lookUp(connection: Connection): Promise<PeerIdentity> {
    const client = { host: connection.remoteAddress ?? '', port: connection.remotePort ?? 0 }
    const server = { host: connection.localAddress ?? '', port: connection.localPort ?? 0 }
    let rows: string[] = []
    for (let lookup = 0; lookup < LOOKUPS_MAX; lookup++) {
      rows = await this.readSockets()
      // Working tables list at least our listening socket. Those of WSL 1 are always empty.
      if (rows.length === 0) return 'unsupported'
      const socket = findSocket(rows, client, server)
      if (socket === undefined) continue
      // A socket that its process has closed has no inode, and may be listed as root's.
      if (socket.inode === '0') return 'unknown'
      return this.system.ownerUids.includes(socket.uid) ? 'owner' : 'other-user'
    }
    // With WSL's mirrored networking, the other end of a live connection may be on Windows.
    const isFromWindows =
      this.system.isWsl && findSocket(rows, server, client)?.state === ESTABLISHED
    return isFromWindows ? 'owner' : 'unknown'
  }

  /** Runs one read at a time. Callers share the next read, which starts after they connected. */
  private async readSockets(): Promise<string[]> {
    this.nextRead ??= this.lastRead.then(async () => {
      this.nextRead = undefined
      return this.system.readSockets()
    })
    this.lastRead = this.nextRead.catch(() => {})
    return this.nextRead
  }
}

function describeSystem(): OwnerCheckSystem {
  const uid = process.geteuid?.() ?? 0
  const sudoUid = process.env['SUDO_UID'] ?? ''
  return {
    // Root can read this process's memory anyway.
    ownerUids: [0, uid, ...(/^\d+$/.test(sudoUid) ? [Number(sudoUid)] : [])],
    isWsl: /microsoft/i.test(release()),
    readSockets: async () =>
      process.platform === 'linux'
        ? [...(await readTable('tcp')), ...(await readTable('tcp6'))]
        : [],
  }
}

async function readTable(name: string): Promise<string[]> {
  try {
    return (await readFile(`/proc/self/net/${name}`, 'latin1')).trim().split('\n').slice(1)
  } catch (error) {
    // A kernel without IPv6 has no tcp6 table.
    if (name === 'tcp6' && (error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

/** Finds a socket by both of its addresses. proc_net(5) describes the columns. */
function findSocket(rows: readonly string[], local: HostPort, remote: HostPort) {
  const portText = `:${local.port.toString(16).toUpperCase().padStart(4, '0')} `
  for (const row of rows) {
    if (!row.includes(portText)) continue
    const columns = row.trim().split(/\s+/)
    if (isAddress(columns[1] ?? '', local) && isAddress(columns[2] ?? '', remote))
      return { state: columns[3], uid: Number(columns[7]), inode: columns[9] }
  }
  return undefined
}

/** Compares a table's address, whose 32-bit words are in host byte order, with a socket's. */
function isAddress(column: string, { host, port }: HostPort): boolean {
  const [hostHex = '', portHex = ''] = column.split(':')
  if (Number.parseInt(portHex, 16) !== port) return false
  const bytes = Buffer.from(hostHex, 'hex')
  if (endianness() === 'LE') bytes.swap32()
  const address =
    bytes.length === 4
      ? `::ffff:${bytes.join('.')}`
      : bytes.toString('hex').replaceAll(/.{4}(?!$)/g, '$&:')
  // An IPv6 socket can connect to an IPv4 address, so compare in the IPv4-mapped form.
  return [host, `::ffff:${host}`].includes(new SocketAddress({ address, family: 'ipv6' }).address)
}

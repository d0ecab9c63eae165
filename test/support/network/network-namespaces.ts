import { execFile, execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { promisify } from 'node:util'

/** A network namespace with one address, which acts as a separate machine. */
export interface Host {
  readonly namespace: string
  readonly address: string
}

/** The reason why this machine cannot create network namespaces; undefined when it can. */
export function whyNoNamespaces(): string | undefined {
  if (process.getuid?.() !== 0) return 'network namespaces need root'
  const probe = `piko-probe-${process.pid}`
  try {
    ip('netns', 'add', probe)
    ip('netns', 'del', probe)
    return undefined
  } catch (error) {
    return `network namespaces cannot be made (apt-get install iproute2): ${String(error)}`
  }
}

/** The reason why this machine cannot delay connections; undefined when it can. */
export function whyNoSlowConnections(): string | undefined {
  try {
    execFileSync('nft', ['--version'], { stdio: 'ignore' })
  } catch {
    return 'nftables is not installed (apt-get install nftables)'
  }
  return whyNoNamespaces()
}

/**
 * Hosts at two switches with a cable between them. Pulling the cable causes a network partition:
 *
 *     h1  h2          h3  h4  h5
 *      └─┬─┘           └─┼──┘
 *       left ─── cable ─ right       each host and both switches in a namespace
 *
 * The addresses are in 198.18.0.0/15, which is reserved for tests and never routed (RFC 2544).
 */
export class TwoSwitchNetwork {
  readonly hosts: readonly Host[]
  private readonly prefix = `piko${process.pid}`
  private readonly switches: string

  /** Creates the hosts of both switches. On each host `name` resolves to all hosts. */
  constructor(leftCount: number, rightCount: number, name: string) {
    this.switches = `${this.prefix}sw`
    this.hosts = Array.from({ length: leftCount + rightCount }, (_, i) => ({
      namespace: `${this.prefix}h${i + 1}`,
      address: `198.18.0.${i + 1}`,
    }))
    this.buildSwitches()
    for (const [index, host] of this.hosts.entries()) {
      this.plugIn(host, index < leftCount ? 'left' : 'right')
      this.nameAll(host, name)
    }
  }

  /** The command prefix that runs a program on a host. */
  runOn(host: Host): readonly [string, ...string[]] {
    return ['ip', 'netns', 'exec', host.namespace]
  }

  /** Adds addresses to a host, such as `10.0.0.7/24`. */
  addAddresses({ namespace }: Host, ...networks: readonly string[]): void {
    for (const network of networks) ip('-n', namespace, 'address', 'add', network, 'dev', 'eth0')
  }

  /** Replaces a host's addresses. Its open connections go silent, without a reset. */
  replaceAddress(host: Host, network: string): void {
    ip('-n', host.namespace, 'address', 'flush', 'dev', 'eth0')
    this.addAddresses(host, network)
  }

  /** Makes programs that start on the host from now on use a DNS server on its loopback address. */
  useOwnNameServer({ namespace }: Host, furtherLines = ''): void {
    writeFileSync(`${etcOf(namespace)}/resolv.conf`, `nameserver 127.0.0.1\n${furtherLines}`)
  }

  pullCable(): void {
    this.inSwitches('link', 'set', 'cable-l', 'down')
  }

  plugCable(): void {
    this.inSwitches('link', 'set', 'cable-l', 'up')
  }

  /**
   * Drops the first SYN of every connection to the host, so that each connection opens only after a
   * second, when the SYN is sent again (RFC 6298 §2). Needs nftables, but no support for delays in
   * the kernel.
   */
  slowDown({ namespace }: Host): void {
    execFileSync('ip', ['netns', 'exec', namespace, 'nft', '-f', '-'], { input: SLOW_CONNECTIONS })
  }

  remove(): void {
    this.hosts.forEach(removeHost)
    quietly(() => ip('netns', 'del', this.switches))
  }

  private buildSwitches(): void {
    ip('netns', 'add', this.switches)
    for (const name of ['left', 'right']) {
      this.inSwitches('link', 'add', name, 'type', 'bridge')
      this.inSwitches('link', 'set', name, 'up')
    }
    this.inSwitches('link', 'add', 'cable-l', 'type', 'veth', 'peer', 'name', 'cable-r')
    this.inSwitches('link', 'set', 'cable-l', 'master', 'left', 'up')
    this.inSwitches('link', 'set', 'cable-r', 'master', 'right', 'up')
  }

  private plugIn({ namespace, address }: Host, switchName: string): void {
    const port = `p${address.slice(address.lastIndexOf('.') + 1)}`
    ip('netns', 'add', namespace)
    const far = ['peer', 'name', 'eth0', 'netns', namespace]
    this.inSwitches('link', 'add', port, 'type', 'veth', ...far)
    this.inSwitches('link', 'set', port, 'master', switchName, 'up')
    ip('-n', namespace, 'address', 'add', `${address}/24`, 'dev', 'eth0')
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
    ip('-n', namespace, 'link', 'set', 'lo', 'up')
  }

  /** Writes the /etc/hosts that `ip netns exec` mounts for the namespace (ip-netns(8)). */
  private nameAll({ namespace }: Host, name: string): void {
    mkdirSync(etcOf(namespace), { recursive: true })
    const lines = this.hosts.map(({ address }) => `${address} ${name}\n`)
    writeFileSync(`${etcOf(namespace)}/hosts`, `127.0.0.1 localhost\n${lines.join('')}`)
  }

  private inSwitches(...args: readonly string[]): void {
    ip('-n', this.switches, ...args)
  }
}

/** Two directly connected hosts, with arbitrary addresses and no route to any other host. */
export class HostPair {
  readonly hosts: readonly [Host, Host]

  /**
   * Each host gets all `addresses`, with its number in place of `#`. `name` resolves to the last
   * address of both hosts, and `this-host` to that of the host itself.
   */
  constructor(addresses: readonly string[], name: string) {
    const hostOf = (number: string): Host => ({
      namespace: `piko${process.pid}p${number}`,
      address: (addresses.at(-1) ?? '').replace('#', number).replace(/\/\d+$/, ''),
    })
    const [a, b] = [hostOf('1'), hostOf('2')]
    this.hosts = [a, b]
    for (const { namespace } of this.hosts) ip('netns', 'add', namespace)
    const far = ['peer', 'name', 'eth0', 'netns', b.namespace]
    ip('-n', a.namespace, 'link', 'add', 'eth0', 'type', 'veth', ...far)
    for (const [index, { namespace, address }] of this.hosts.entries()) {
      for (const network of addresses.map((one) => one.replace('#', String(index + 1)))) {
        const atOnce = network.includes(':') ? ['nodad'] : []
        ip('-n', namespace, 'address', 'add', network, 'dev', 'eth0', ...atOnce)
      }
      for (const link of ['lo', 'eth0']) ip('-n', namespace, 'link', 'set', link, 'up')
      mkdirSync(etcOf(namespace), { recursive: true })
      const names = `${address} this-host\n${a.address} ${name}\n${b.address} ${name}\n`
      writeFileSync(`${etcOf(namespace)}/hosts`, `127.0.0.1 localhost\n${names}`)
    }
  }

  /** The command prefix that runs a program on a host, with mounts of its own. */
  runOn(host: Host): readonly [string, ...string[]] {
    return ['ip', 'netns', 'exec', host.namespace]
  }

  remove(): void {
    this.hosts.forEach(removeHost)
  }
}

/** Sends a request from a host. Rejects when no response comes. */
export async function curlOn(
  { namespace }: Host,
  ...args: readonly string[]
): Promise<{ status: number; body: string }> {
  const curl = ['curl', '-sS', '--noproxy', '*', '-w', '%{http_code}', ...args]
  const { stdout } = await promisify(execFile)('ip', ['netns', 'exec', namespace, ...curl])
  return { status: Number(stdout.slice(-3)), body: stdout.slice(0, -3) }
}

function removeHost({ namespace }: Host): void {
  quietly(() => ip('netns', 'del', namespace))
  rmSync(etcOf(namespace), { recursive: true, force: true })
}

const SLOW_CONNECTIONS = `table inet slow {
  set seen { type inet_service; flags dynamic,timeout; timeout 20s; }
  chain input {
    type filter hook input priority 0;
    tcp flags & (syn | ack) == syn tcp sport != @seen add @seen { tcp sport } drop
  }
}
`

function etcOf(namespace: string): string {
  return `/etc/netns/${namespace}`
}

function ip(...args: readonly string[]): void {
  execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'pipe'] })
}

function quietly(action: () => void): void {
  try {
    action()
  } catch {
    // The namespace was never created.
  }
}

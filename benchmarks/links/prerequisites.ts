import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { isInstalled } from '../requirements.ts'
import { IN_NEW_NAMESPACE } from './packet-link.ts'
import type { Row } from './rows.ts'
import { SSHD } from './ssh-session.ts'

/**
 * Returns the prerequisite that this machine lacks for a scenario, with a hint on installing it.
 * Returns undefined if the scenario can run.
 */
export function findMissingPrerequisite({ packets, load }: Row): string | undefined {
  if (packets === undefined) return undefined
  if (process.getuid?.() !== 0) return 'network namespaces need root'
  const missing = Object.entries({
    ip: 'iproute2',
    tc: 'iproute2',
    unshare: 'util-linux',
    nsenter: 'util-linux',
    cc: 'build-essential',
    ...(load === 'new-address' && { nft: 'nftables' }),
    ...(load === 'outage' && { ssh: 'openssh-client' }),
  }).find(([program]) => !isInstalled(program))
  if (missing !== undefined) return `${missing[0]} is missing (apt-get install ${missing[1]})`
  if (load === 'outage' && !existsSync(SSHD)) {
    return `${SSHD} is missing (apt-get install openssh-server)`
  }
  const [program, ...args] = [...IN_NEW_NAMESPACE, 'true']
  if (spawnSync(program, args).status !== 0) return 'network namespaces are not permitted'
  if (!existsSync('/dev/net/tun')) return '/dev/net/tun is missing (modprobe tun)'
  const { congestion = 'cubic' } = packets
  const available = readFileSync('/proc/sys/net/ipv4/tcp_available_congestion_control', 'utf8')
  if (available.split(/\s/).includes(congestion)) return undefined
  return `the kernel has no ${congestion.toUpperCase()} (modprobe tcp_${congestion})`
}

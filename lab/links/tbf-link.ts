import { execFileSync } from 'node:child_process'
import { SEARCH_PATH } from '../requirements.ts'

/** In 198.18.0.0/15, which is reserved for benchmarks and never routed (RFC 2544). */
export const TBF_HOSTS = { near: '198.18.0.1', far: '198.18.0.2' } as const

/** tbf counts whole frames; this share of a full one is payload of TCP. */
export const TBF_PAYLOAD_SHARE = 1_448 / 1_514

/** The words in front of a command that run it on one side of the link `name`. */
export function onSide(name: string, side: keyof typeof TBF_HOSTS): string[] {
  return ['ip', 'netns', 'exec', `${name}-${side}`]
}

/**
 * Makes two network namespaces, joined by a link whose rate the kernel limits, with a queue of
 * 100 ms (tc-tbf(8)). They are removed when this process exits.
 */
export function makeTbfLink(name: string, bytesPerSecond: number): void {
  for (const side of ['near', 'far']) {
    run(`ip netns add ${name}-${side}`)
    process.once('exit', () => run(`ip netns del ${name}-${side}`))
  }
  run(`ip -n ${name}-near link add eth0 type veth peer name eth0 netns ${name}-far`)
  for (const [side, host] of Object.entries(TBF_HOSTS)) {
    const there = `-n ${name}-${side}`
    run(`ip ${there} address add ${host}/24 dev eth0`)
    run(`ip ${there} link set eth0 up`)
    run(`ip ${there} link set lo up`)
    run(`tc ${there} qdisc add dev eth0 root tbf rate ${bytesPerSecond}bps burst 4kb latency 100ms`)
  }
}

function run(line: string): void {
  const [program = '', ...args] = line.split(' ')
  execFileSync(program, args, { env: { ...process.env, PATH: SEARCH_PATH }, stdio: 'pipe' })
}

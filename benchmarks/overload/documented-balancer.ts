import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { makeSigningKey, signToken } from '#test/support/auth/token-keys.ts'
import { guideBlocks } from '#test/support/pages/guide-blocks.ts'

const PAGE = 'docs/manage/load-balancers.md'
/** Fits a limit of 20,000 file descriptors. */
const CONNECTIONS_MAX = 9_000

export interface BalancerOptions {
  readonly balancer: 'nginx' | 'haproxy'
  /** Replaces the page's limit of requests for each node. 0 means no limit. */
  readonly requestsMax?: number | undefined
  readonly directory: string
  readonly port: number
  /** The loopback ports of up to three nodes. */
  readonly nodes: readonly { readonly proxy: number; readonly admin: number }[]
}

/** Saves the manual's configuration for loopback and without TLS. Returns the command to run it. */
export function prepareBalancer(options: BalancerOptions): string[] {
  const { balancer, requestsMax, directory, port, nodes } = options
  const [documented = ''] =
    balancer === 'nginx'
      ? guideBlocks(PAGE, 'NGINX', 'nginx')
      : guideBlocks(PAGE, 'HAProxy', 'text')
  const temporaryPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (kind) => `${kind}_temp_path ${kind};`,
  )
  const config = documented
    .replaceAll(/\b100000\b/g, String(2 * CONNECTIONS_MAX))
    .replace('maxconn 50000', `maxconn ${CONNECTIONS_MAX}`)
    .replaceAll(/(?<=max_conns=|8002 maxconn )\d+/g, (limit) => String(requestsMax ?? limit))
    .replace(/:?443 ssl( crt \S+)?/, `127.0.0.1:${port}`)
    .replaceAll(/^ *ssl_certificate.*/gm, '')
    .replace('http {', `http { access_log off; ${temporaryPaths.join(' ')}`)
    .replaceAll(/^.* (10\.0\.0\.(\d):8000).*/gm, (line, address: string, number: string) => {
      const node = nodes[Number(number) - 1]
      if (node === undefined) return ''
      return line
        .replace('port 8002', `port ${node.admin}`)
        .replace(address, `127.0.0.1:${node.proxy}`)
    })
  const path = join(directory, `${balancer}.conf`)
  writeFileSync(path, config)
  if (balancer === 'haproxy') return ['haproxy', '-db', '-f', path]
  const settings = 'daemon off; pid nginx.pid; error_log stderr crit;'
  return ['nginx', '-c', path, '-p', directory, '-e', 'stderr', '-g', settings]
}

/** Returns the node flags and the agent's token for one shared port, as `piko init` sets it up. */
export async function shareProxyPort(port: number): Promise<{ flags: string[]; token: string }> {
  const key = makeSigningKey('HS256')
  const flags = [
    '--proxy.trusted-proxies=127.0.0.1',
    '--upstream.share-proxy-port=true',
    `--upstream.public-url=http://127.0.0.1:${port}`,
    `--upstream.auth.hmac-secret-key=${key.verifier}`,
  ]
  return { flags, token: await signToken(key) }
}

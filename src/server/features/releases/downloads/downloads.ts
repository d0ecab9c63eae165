import { Readable } from 'node:stream'
import type { LocalRequest, Reply } from '#io/net/edge/local-request.ts'
import { ERROR_REPLIES, localReply, requestError } from '#io/net/http/local-reply.ts'
import { DOWNLOAD_PATH, INSTALL_SCRIPT_PATH } from '#io/net/http/port-routes.ts'
import { DEFAULT_UPDATE_GROUP, UPDATE_PATH } from '#core/protocol/updates.ts'
import { normalizeHost } from '#std/host-name.ts'
import { VERSION } from '#std/version.ts'
import { createCallHandler } from '../../../cluster/rpc/call.ts'
import type { ServerConfig } from '../../../settings.ts'
import type { DownloadClient, DownloadRoute } from '../../../tunnels/upstream-port.ts'
import { defineFeature, type NodeServices } from '../../feature.ts'
import { DownloadLimits } from './download-limits.ts'
import { formatChecksums, renderInstallScript } from './install-script.ts'
import { findRefusal, renderRefusalScript } from './refusal.ts'
import { type ProgramFile, ProgramFiles } from './program-files.ts'
import { SERVED_BUILD_CALL, type ServedBuild } from '../served-build.ts'
import { CHECKSUMS_FILE, getDownloadUrl } from './settings.ts'
import { buildUpdateOffer } from '../update-offer.ts'
import {
  getTakenBackHashes,
  RELEASE_ROLLBACK,
  RELEASE_SIGNATURE,
  RELEASE_WITHDRAWAL,
  ROLLOUT,
  isWithdrawn,
} from '../update-records.ts'

const COMMON_HEADERS = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' } as const
const TEXT_HEADERS = { ...COMMON_HEADERS, 'content-type': 'text/plain; charset=utf-8' } as const
const JSON_HEADERS = { ...COMMON_HEADERS, 'content-type': 'application/json' } as const

const RETRY_AFTER_HEADER = { 'retry-after': '5' } as const
const LIMIT_REPLIES = {
  client: {
    ...requestError(429, 'too many downloads from this address'),
    headers: RETRY_AFTER_HEADER,
  },
  node: { ...requestError(503, 'too many downloads'), headers: RETRY_AFTER_HEADER },
} as const

/** Serves the Piko binaries, the install script and update offers, without authentication. */
class Downloads implements DownloadRoute {
  private readonly node: NodeServices
  private readonly files = new ProgramFiles()
  private readonly limits: DownloadLimits
  config: ServerConfig

  constructor(node: NodeServices) {
    this.node = node
    this.config = node.config
    this.limits = new DownloadLimits({
      processCount: node.processCount,
      bytesPerSecond: () => this.config.downloads.maxRate,
    })
  }

  async respond(request: LocalRequest, client: DownloadClient): Promise<Reply> {
    const publicUrl = getDownloadUrl(this.config)
    if (publicUrl === undefined) return requestError(404, 'downloads.enabled is off on this node')
    const url = this.findUrlForHost(publicUrl, normalizeHost(request.headers.host ?? ''))
    if (url === undefined) {
      return requestError(404, 'downloads are at the host of upstream.public_url')
    }
    if (!client.isSecure) {
      return requestError(403, 'downloads need HTTPS, to this node or to a trusted proxy')
    }
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      return { ...requestError(405, 'method not allowed'), headers: { allow: 'GET, HEAD' } }
    }
    const [path, query] = request.url.split('?')
    const files = await this.files.list(this.config.downloads.dir)
    const build = this.describeFiles(files)
    if (path === UPDATE_PATH) {
      const group = new URLSearchParams(query).get('group') ?? DEFAULT_UPDATE_GROUP
      const offer = buildUpdateOffer(this.node.records, build, group)
      return localReply(200, JSON_HEADERS, JSON.stringify(offer))
    }
    const refusal = findRefusal(build)
    if (refusal !== undefined) {
      return path === INSTALL_SCRIPT_PATH
        ? localReply(200, TEXT_HEADERS, renderRefusalScript(refusal, url))
        : { ...requestError(410, 'this release was withdrawn'), headers: COMMON_HEADERS }
    }
    if (path === INSTALL_SCRIPT_PATH) {
      const { nodeMirror } = this.config.downloads
      const script = renderInstallScript(url, formatChecksums(files), nodeMirror)
      return localReply(200, TEXT_HEADERS, script)
    }
    if (path === DOWNLOAD_PATH + CHECKSUMS_FILE)
      return localReply(200, TEXT_HEADERS, formatChecksums(files))
    const file = files.find(({ name }) => path === DOWNLOAD_PATH + name)
    const expectedSha256 = new URLSearchParams(query).get('sha256')
    if (file === undefined || (expectedSha256 !== null && expectedSha256 !== file.sha256)) {
      const notFoundReply = requestError(404, `this node has no such file: see ${CHECKSUMS_FILE}`)
      return { ...notFoundReply, headers: COMMON_HEADERS }
    }
    return this.send(file, request, client.clientIp)
  }

  async describeBuild(): Promise<ServedBuild> {
    const { enabled, dir } = this.config.downloads
    return this.describeFiles(enabled ? await this.files.list(dir) : [])
  }

  private describeFiles(files: readonly ProgramFile[]): ServedBuild {
    const takenBack = getTakenBackHashes(this.node.records)
    return {
      nodeId: this.node.nodeId,
      version: VERSION,
      files: files.map(({ name, sha256 }) => ({ name, sha256 })),
      isTakenBack: files.some(({ sha256 }) => takenBack.has(sha256)),
      isWithdrawn: isWithdrawn(this.node.records, VERSION),
    }
  }

  /**
   * Returns the URL for the install script, or undefined for an unknown host. A former host keeps
   * its own URL, because the installer finds a device's existing agent by its URL.
   */
  private findUrlForHost(publicUrl: string, host: string): string | undefined {
    const { hostname } = new URL(publicUrl)
    if (host === normalizeHost(hostname)) return publicUrl
    const formerHost = this.config.upstream.formerHosts.find((name) => name === host)
    return formerHost && publicUrl.replace(`//${hostname}`, `//${formerHost}`)
  }

  private send(file: ProgramFile, request: LocalRequest, address: string): Reply {
    const { byteCount } = file
    const start = getResumeOffset(request)
    if (start >= byteCount) {
      const headers = { ...COMMON_HEADERS, 'content-range': `bytes */${byteCount}` }
      return { ...requestError(416, 'range not satisfiable'), headers }
    }
    const reportLimitExceeded = (): void => this.node.limits.recordExceeded('downloads', address)
    const abort = (): void => {
      reportLimitExceeded()
      request.replyAndClose(ERROR_REPLIES.requestTimeout)
    }
    const download = { address, signal: request.signal, abort }
    const exceededLimit = this.limits.admit(download)
    if (exceededLimit !== undefined) {
      reportLimitExceeded()
      return LIMIT_REPLIES[exceededLimit]
    }
    const chunks = this.limits.throttle(() => file.read(start), download)
    return {
      status: start > 0 ? 206 : 200,
      headers: {
        ...COMMON_HEADERS,
        'content-type': 'application/octet-stream',
        ...(start > 0 && { 'content-range': `bytes ${start}-${byteCount - 1}/${byteCount}` }),
      },
      byteCount: byteCount - start,
      stream: Readable.from(chunks, { highWaterMark: 1 }),
    }
  }
}

/**
 * Returns the offset in `Range: bytes=<offset>-`, or 0. Other ranges are ignored (RFC 9110 §14.2).
 * The responses have no validators, so If-Range never matches.
 */
function getResumeOffset({ method, headers }: LocalRequest): number {
  if (method !== 'GET' || headers['if-range'] !== undefined) return 0
  return Number(/^bytes=(\d{1,15})-$/i.exec(headers.range ?? '')?.[1] ?? 0)
}

export const downloads = defineFeature({
  build: (node) => {
    const route = new Downloads(node)
    return {
      downloads: route,
      recordKinds: [RELEASE_SIGNATURE, RELEASE_ROLLBACK, RELEASE_WITHDRAWAL, ROLLOUT],
      handlers: [createCallHandler(SERVED_BUILD_CALL, async () => route.describeBuild())],
      reload: (config) => void (route.config = config),
    }
  },
})

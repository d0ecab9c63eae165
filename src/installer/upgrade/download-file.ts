import { createHash } from 'node:crypto'
import {
  appendFileSync,
  createReadStream,
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { retryAfterMs } from '#io/net/outbound/http-request.ts'
import { REQUEST_TIMEOUT_MS, type UpdateClient } from './update-client.ts'
import { classifyFailure, UpgradeError } from './upgrade-error.ts'

/** The next run resumes a download that takes longer. */
const DOWNLOAD_TIMEOUT_MS = 30 * 60_000
/** How many requests in a row may make no progress. Each can reach a node with another build. */
const FAILURES_MAX = 5
const RETRY_DELAY_MS = 1_000
const UNSIGNED_BYTES_MAX = 512 * 2 ** 20

interface RemoteFile {
  readonly name: string
  readonly urlPath: string
  /** The SHA-256 or SHA-512, in hex. */
  readonly digest: string
  /** The most bytes to accept. Unknown without a signature. */
  readonly size?: number
}

interface Download {
  readonly client: UpdateClient
  readonly file: RemoteFile
  /** A directory for this download alone. */
  readonly directory: string
  readonly wait?: (delayMs: number) => Promise<unknown>
}

/** Downloads or resumes a file, and returns its path once the bytes on disk are verified. */
export async function downloadFile(download: Download): Promise<string> {
  const { file, directory } = download
  const path = join(directory, file.digest)
  // A recursive mkdirSync would report a read-only disk as ENOENT.
  for (const level of [dirname(directory), directory])
    if (!existsSync(level)) mkdirSync(level, 0o700)
  for (const name of readdirSync(directory)) if (name !== file.digest) rmSync(join(directory, name))
  appendFileSync(path, '')
  if (await isIntact(path, file)) return path
  await fetchWithRetries(download, path)
  if (await isIntact(path, file)) return path
  rmSync(path)
  throw new UpgradeError('checksum', `${file.name} does not have the checksum ${file.digest}`)
}

async function isIntact(path: string, { digest }: RemoteFile): Promise<boolean> {
  const hash = createHash(`sha${digest.length * 4}`)
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer)
  return hash.digest('hex') === digest
}

async function fetchWithRetries(download: Download, path: string): Promise<void> {
  const { file, wait = sleep } = download
  const deadlineMs = performance.now() + DOWNLOAD_TIMEOUT_MS
  for (let failureCount = 0; ;) {
    const progress = { isResumed: false, retryAfterMs: 0 }
    try {
      return await fetchRest(download, { path, deadlineMs, progress })
    } catch (cause) {
      if (classifyFailure(cause) === 'disk-full') throw cause
      if (progress.isResumed) failureCount = 0
      else if (progress.retryAfterMs === 0) failureCount++
      const delayMs = progress.retryAfterMs + RETRY_DELAY_MS * (failureCount + 1 + Math.random())
      if (failureCount >= FAILURES_MAX || performance.now() + delayMs > deadlineMs)
        throw new UpgradeError('download', `cannot download ${file.name}`, { cause })
      await wait(delayMs)
    }
  }
}

interface Transfer {
  readonly path: string
  readonly deadlineMs: number
  /** Tells the caller, after a failure, whether the file grew and whether the server is busy. */
  readonly progress: { isResumed: boolean; retryAfterMs: number }
}

/** Appends to the file until the response ends, or the file is too large to be the right one. */
async function fetchRest(
  { client, file }: Download,
  { path, deadlineMs, progress }: Transfer,
): Promise<void> {
  const controller = new AbortController()
  const idleTimer = setTimeout(() => controller.abort(), REQUEST_TIMEOUT_MS)
  try {
    let { size } = statSync(path)
    const response = await client.get(
      file.urlPath,
      controller.signal,
      size > 0 ? { range: `bytes=${size}-` } : {},
    )
    const { statusCode, headers } = response
    if (statusCode === 429 || statusCode === 503)
      progress.retryAfterMs = retryAfterMs(headers['retry-after'], Date.now())
    if (statusCode === 200 || statusCode === 416) truncateSync(path, (size = 0))
    if (statusCode !== 200 && statusCode !== 206) throw new Error(`status ${statusCode}`)
    for await (const chunk of response as AsyncIterable<Buffer>) {
      idleTimer.refresh()
      appendFileSync(path, chunk)
      progress.isResumed = statusCode === 206
      size += chunk.length
      if (size > (file.size ?? UNSIGNED_BYTES_MAX)) return
      if (performance.now() > deadlineMs) throw new Error('it takes too long')
    }
  } finally {
    clearTimeout(idleTimer)
    controller.abort()
  }
}

import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs'
import { errorCode, describeError } from '#std/errors.ts'

const MIB = 1_048_576
/** Shared by all reads, since token files are read for every connection. */
const CHUNK = Buffer.alloc(16_384)
/** What each pipe last delivered, and when it was last read, by path. */
const PIPES = new Map<string, { readonly bytes: Buffer; readonly readAtMs: number }>()
/** How long a running process may block on a pipe's writer. */
const PIPE_WAIT_MS = 2_000

const REASONS: Readonly<Record<string, string>> = {
  EAGAIN: `the pipe's writer did not close it within ${PIPE_WAIT_MS / 1000} s`,
  ENOENT: 'no such file',
  EISDIR: 'it is a directory',
  EACCES: 'permission denied',
  ENOTDIR: 'a component of the path is not a directory',
  ELOOP: 'too many levels of symbolic links',
  ENAMETOOLONG: 'the path is too long',
}

/** Why a file is unusable: an error phrase to append to its name, and the system error code. */
export interface FileError {
  readonly refused: string
  readonly code?: string | undefined
}

export type FileText = { readonly text: string } | FileError

/**
 * Reads a configuration file, key file or pipe, up to a size limit. The default limit is over a
 * thousand times the size of a large configuration. Only the first read of a pipe waits for a
 * writer, because waiting blocks the process. Without a new writer, the content stays the same.
 */
export function readBytes(path: string, maxMib = 1): { readonly bytes: Buffer } | FileError {
  let fd: number | undefined
  try {
    const previous = PIPES.get(path)?.bytes
    fd = openSync(path, previous === undefined ? 'r' : constants.O_RDONLY | constants.O_NONBLOCK)
    const chunks: Buffer[] = []
    const deadlineMs = performance.now() + PIPE_WAIT_MS
    for (let totalBytes = 0; totalBytes <= maxMib * MIB;) {
      const count = readChunk(fd, deadlineMs)
      if (count === 0) {
        if (!fstatSync(fd).isFIFO()) return { bytes: Buffer.concat(chunks) }
        const bytes = totalBytes === 0 && previous !== undefined ? previous : Buffer.concat(chunks)
        PIPES.set(path, { bytes, readAtMs: performance.now() })
        return { bytes }
      }
      chunks.push(Buffer.from(CHUNK.subarray(0, count)))
      totalBytes += count
    }
    return { refused: `is larger than ${maxMib} MiB` }
  } catch (error) {
    const code = errorCode(error)
    return { refused: `cannot be read: ${REASONS[code ?? ''] ?? describeError(error)}`, code }
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}

export function listPipesReadSince(sinceMs: number): string[] {
  return [...PIPES].filter(([, { readAtMs }]) => readAtMs >= sinceMs).map(([path]) => path)
}

/** Reads into CHUNK. EAGAIN means that a writer has opened the pipe, and is about to write. */
function readChunk(fd: number, deadlineMs: number): number {
  for (;;) {
    try {
      return readSync(fd, CHUNK)
    } catch (error) {
      if (errorCode(error) !== 'EAGAIN' || performance.now() > deadlineMs) throw error
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
    }
  }
}

/** Reads a text file, stripping any byte order mark. Returns an error phrase on failure. */
export function readText(path: string): FileText {
  const content = readBytes(path)
  return 'refused' in content ? content : decodeText(content.bytes)
}

/** Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell's `>` produces. */
export function decodeText(bytes: Buffer): FileText {
  if (isDer(bytes))
    return { refused: 'is binary (DER or PKCS #12); convert it to PEM with openssl' }
  const bom = bytes.toString('hex', 0, 2)
  try {
    const littleEndianBytes = bom === 'feff' ? Buffer.from(bytes).swap16() : bytes
    const encoding = bom === 'feff' || bom === 'fffe' ? 'utf-16le' : 'utf-8'
    const text = new TextDecoder(encoding, { fatal: true }).decode(littleEndianBytes)
    return text.includes('\0') ? { refused: 'is not a text file; save it as UTF-8' } : { text }
  } catch {
    return { refused: 'is not UTF-8 text; save it as UTF-8' }
  }
}

/**
 * Whether the bytes are DER, which starts with an ASN.1 SEQUENCE (X.690 §8.9). A long-form length
 * (over 127 bytes) is conclusive, because its encoding is never valid UTF-8. A short-form length
 * must match the file size.
 */
export function isDer(bytes: Buffer): boolean {
  const [tag, length = 0] = bytes
  if (tag !== 0x30) return false
  if (length >= 0x80) return length <= 0x83
  // The SEQUENCE tag (0x30) is also ASCII `0`, so the file could still be text. Also require the
  // object identifier tag (0x06), which occurs in every DER key but not in text.
  return length === bytes.length - 2 && bytes.includes(0x06)
}

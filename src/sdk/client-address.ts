const HEAD_END = '\r\n\r\n'
/** Maximum size of a request head to scan. Matches the nodes' default limit. */
const HEAD_BYTES_MAX = 64 * 1024

/**
 * Extracts the client IP from a request head written by a node. It is the last address in
 * `X-Forwarded-For`, which the node itself appends.
 */
export class ClientAddressReader {
  private head = ''
  /** True once the whole request head has been read. Later bytes are ignored. */
  isDone = false
  address: string | undefined

  push(bytes: Uint8Array): void {
    if (this.isDone) return
    const { buffer, byteOffset, length } = bytes
    const headEnd = Buffer.from(buffer, byteOffset, length).indexOf(HEAD_END)
    const headBytes = headEnd === -1 ? Math.min(length, HEAD_BYTES_MAX) : headEnd + HEAD_END.length
    this.head += Buffer.from(buffer, byteOffset, headBytes).toString('latin1')
    if (!this.head.includes(HEAD_END) && this.head.length < HEAD_BYTES_MAX) return
    this.isDone = true
    this.address = lastForwardedFor(this.head)
    this.head = ''
  }
}

function lastForwardedFor(head: string): string | undefined {
  const [, value = ''] = [...head.matchAll(/\nx-forwarded-for:([^\r\n]*)/gi)].at(-1) ?? []
  return value.split(',').at(-1)?.trim() || undefined
}

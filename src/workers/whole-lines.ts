const LINE_END = 0x0a

/** Cuts a stream of bytes after its last complete line, so that processes can share a log. */
export class WholeLines {
  private readonly write: (lines: Uint8Array) => void
  private rest: Buffer = Buffer.alloc(0)

  constructor(write: (lines: Uint8Array) => void) {
    this.write = write
  }

  data(chunk: Buffer): void {
    const bytes = this.rest.length === 0 ? chunk : Buffer.concat([this.rest, chunk])
    const end = bytes.lastIndexOf(LINE_END) + 1
    if (end > 0) this.write(bytes.subarray(0, end))
    this.rest = bytes.subarray(end)
  }

  /** Writes a last line without an end, such as one of a process that crashed. */
  end(): void {
    if (this.rest.length > 0) this.write(Buffer.concat([this.rest, Buffer.of(LINE_END)]))
    this.rest = Buffer.alloc(0)
  }
}

/** A minimal HTTP response parser that counts the body bytes and stores only short bodies. */
export class CountedResponse {
  contentLength = Number.NaN
  bodyBytes = 0
  /** The response body. Complete only if the body is shorter than 100 bytes. */
  text = ''
  private headText: string | undefined = ''

  get isComplete(): boolean {
    return this.bodyBytes >= this.contentLength
  }

  push(bytes: Buffer): void {
    if (this.headText === undefined) {
      this.pushBody(bytes)
      return
    }
    const previousLength = this.headText.length
    this.headText += bytes.toString('latin1')
    const end = this.headText.indexOf('\r\n\r\n')
    if (end === -1) return
    this.contentLength = Number(/^content-length: *(\d+)/im.exec(this.headText)?.[1])
    this.headText = undefined
    this.pushBody(bytes.subarray(end + 4 - previousLength))
  }

  private pushBody(bytes: Buffer): void {
    this.bodyBytes += bytes.length
    if (this.bodyBytes < 100) this.text += bytes.toString('latin1')
  }
}

/** Formats an HTTP/1.1 request head. `line` is the method and the target, such as `GET /100`. */
export function formatRequestHead(
  line: string,
  header: string | undefined,
  extraHeaders: readonly string[],
): string {
  const headerLines = [
    'Host: 127.0.0.1',
    ...(header === undefined ? [] : [header]),
    ...extraHeaders,
  ]
  return [`${line} HTTP/1.1`, ...headerLines, '', ''].join('\r\n')
}

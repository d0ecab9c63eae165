import type { Socket } from 'node:net'
import { headerValue } from '#core/http/headers.ts'
import { type BodyFraming, getDeclaredLength } from '#core/http1/body/body-framing.ts'
import { type BufferBudget, isSmallBody } from '#io/mux/buffer-budget.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'

/**
 * Decides which requests a node has the memory for, and reports each refusal. It also bounds a
 * client's socket buffers at its first transfer, so that other connections save the system calls.
 */
export class MemoryAdmission {
  private readonly budget: BufferBudget
  private readonly onRefused: (client: string) => void

  constructor(budget: BufferBudget, onRefused: (client: string) => void) {
    this.budget = budget
    this.onRefused = onRefused
  }

  /** A resume is always admitted, because it continues a running connection. */
  admitRequest(
    request: EdgeRequest,
    { clientIp: client, socket }: { readonly clientIp: string; readonly socket: Socket },
    isUpgrade: boolean,
  ): boolean {
    if (request.resume !== undefined) return true
    const byteCount = isUpgrade || request.kind !== 'http' ? Infinity : getDeclaredBytes(request)
    // HTTP/2 has flow control, so its socket is always read.
    if (!isSmallBody(byteCount) && request.protocol !== 'HTTP/2.0')
      this.budget.memory.sockets?.limitBoth(socket)
    return this.budget.admitBody(client, byteCount) || this.refuse(client)
  }

  admitResponse(method: string, framing: BodyFraming, client: string, socket?: Socket): boolean {
    const byteCount = getDeclaredLength(framing)
    if (socket !== undefined && !isSmallBody(byteCount))
      this.budget.memory.sockets?.limitUnsent(socket)
    return this.budget.admitResponse(client, { method, byteCount }) || this.refuse(client)
  }

  /** A relay does not parse HTTP, so it looks for the length only under pressure. */
  readonly admitRelayed = (method: string, response: Uint8Array, client: string): boolean => {
    if (this.budget.getPressure(client) === 'none' && this.budget.memory.admitsTransfer())
      return true
    const [head = ''] = Buffer.from(response).toString('latin1').split('\r\n\r\n', 1)
    const bytes = Number(/^HTTP\/1\.1 2.*\r\ncontent-length: *(\d+)/is.exec(head)?.[1] ?? 0)
    return this.admitResponse(method, { kind: 'length', bytes }, client)
  }

  private refuse(client: string): false {
    this.onRefused(client)
    return false
  }
}

export function getDeclaredBytes({ body, headers }: EdgeRequest): number | undefined {
  if (body === 'chunked') return undefined
  return body === 'length' ? Number(headerValue(headers, 'content-length')) : 0
}

import { get } from 'node:http'
import { get as getTls } from 'node:https'
import { connect } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { BenchError } from './bench-error.ts'
import { hasExited, readLogTail } from './process-group.ts'
import type { RunningProcess } from './process-group.ts'

interface Target {
  readonly name: string
  /** Defaults to the loopback address. */
  readonly host?: string
  readonly port: number
  readonly isTls?: boolean
  readonly token?: string | undefined
  readonly processes: readonly RunningProcess[]
}

const LOCAL = '127.0.0.1'
const READY_TIMEOUT_MS = 20_000
const RETRY_DELAY_MS = 50

/**
 * Waits until the target responds with 200. On timeout, or if one of its processes exits, throws a
 * BenchError that includes the last log lines.
 */
export async function waitForHttpOk(
  target: Target & { readonly header: string | undefined },
): Promise<void> {
  return pollUntil(target, async () => fetchStatus(target, target.header), '200')
}

/**
 * Waits until the target's port accepts connections. On timeout, or if one of its processes exits,
 * throws a BenchError that includes the last log lines.
 */
export async function waitForPort(target: Target): Promise<void> {
  return pollUntil(target, async () => dial(target), 'connected')
}

async function pollUntil(
  target: Target,
  probe: () => Promise<string>,
  expectedResult: string,
): Promise<void> {
  const deadline = performance.now() + READY_TIMEOUT_MS
  for (let lastResult = await probe(); lastResult !== expectedResult; lastResult = await probe()) {
    if (target.processes.some(hasExited) || performance.now() > deadline) {
      throw createNotReadyError(target, lastResult)
    }
    await delay(RETRY_DELAY_MS)
  }
}

async function dial({ host = LOCAL, port }: Target): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect(port, host, () => {
      socket.destroy()
      resolve('connected')
    })
    socket.on('error', ({ message }) => resolve(message))
  })
}

async function fetchStatus(target: Target, header: string | undefined): Promise<string> {
  const { host = LOCAL, port, isTls, token } = target
  const headers = parseHeaderLine(header)
  if (token !== undefined) headers['authorization'] = `Bearer ${token}`
  const options = { port, host, path: '/100', headers }
  return new Promise((resolve) => {
    const request = (isTls === true ? getTls : get)(
      { ...options, agent: false, rejectUnauthorized: false },
      (response) => {
        response.resume()
        resolve(String(response.statusCode))
      },
    )
    request.on('error', ({ message }) => resolve(message))
  })
}

/** Parses a header line such as `x-piko-endpoint: bench` into a headers object. */
export function parseHeaderLine(header: string | undefined): Record<string, string> {
  if (header === undefined) return {}
  const colon = header.indexOf(':')
  return { [header.slice(0, colon).trim()]: header.slice(colon + 1).trim() }
}

function createNotReadyError({ name, processes }: Target, lastResult: string): BenchError {
  const logTails = processes.map((running) => `${running.name}: ${readLogTail(running)}`).join('\n')
  return new BenchError(`${name} is not ready (${lastResult})\n${logTails}`)
}

import { once } from 'node:events'
import * as http from 'node:http'
import * as https from 'node:https'
import { text } from 'node:stream/consumers'
import { expect, vi } from 'vitest'
import { SLOWLY } from '../procedures/operator-shell.ts'
import { deleteStaleConntrackEntries } from './cluster.ts'
import type { KubernetesShell } from './kubernetes-shell.ts'

/** The proxy Service, when it has no TLS. */
export const INTERNAL_URL = 'http://piko-proxy.piko.svc.cluster.local:8000'

/** Sends a POST, which Piko may not repeat. Resolves with status and body, or with the error. */
export async function post(url: string, options: https.RequestOptions): Promise<string> {
  const { request } = url.startsWith('https') ? https : http
  const sent = request(url, { ...options, method: 'POST', signal: AbortSignal.timeout(20_000) })
  try {
    const [response] = await once(sent.end('an order'), 'response')
    return `${response.statusCode} ${await text(response)}`
  } catch (error) {
    return String(error)
  }
}

/**
 * Runs the action while each client sends 10 requests a second, of which none may fail. The load
 * continues until each client has sent `extraRequests` after the action.
 */
export async function underLoad(
  clients: readonly (() => Promise<string>)[],
  [what, action]: readonly [string, () => Promise<unknown>],
  extraRequests = 0,
): Promise<void> {
  deleteStaleConntrackEntries()
  const failures: string[] = []
  const sent: Promise<void>[] = []
  const send = async (client: () => Promise<string>, index: number) => {
    const outcome = await client()
    if (!outcome.startsWith('200 ')) failures.push(`${new Date().toJSON()} ${index} ${outcome}`)
  }
  const sending = setInterval(() => sent.push(...clients.map(send)), 100)
  try {
    await action()
    const total = sent.length + extraRequests * clients.length
    await vi.waitUntil(() => sent.length >= total, SLOWLY)
  } finally {
    clearInterval(sending)
  }
  await Promise.all(sent)
  process.stdout.write(`${what}: ${failures.length} of ${sent.length} requests failed\n`)
  expect(sent.length).toBeGreaterThan(clients.length)
  expect.soft(failures.slice(0, 10), what).toEqual([])
}

export async function clientHeaders(
  shell: KubernetesShell,
  subject = 'client',
  keyFile = 'piko/signing.pem',
) {
  const flags = `--key-file ${keyFile} --sub ${subject} --connect shop --connect 'acme-*'`
  return { authorization: `Bearer ${await shell.run(`piko token create ${flags}`)}` }
}

/** Two clients of a URL: one reuses its connections, and one does not. */
export function createClients(url: string, getOptions: () => https.RequestOptions) {
  const { Agent } = url.startsWith('https') ? https : http
  return [true, false].map((keepAlive) => {
    const agent = new Agent({ keepAlive })
    return () => post(url, { ...getOptions(), agent })
  })
}

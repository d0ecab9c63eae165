import { spawn } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { createInterface } from 'node:readline'
import { PIKO } from '../../examples/demo/piko-program.ts'
import { PikoProcess } from '#cli/test-cluster/piko-process.ts'

const SERVICE_PORT = 3_000
const WEBHOOKS = {
  '/hooks/shopify': { id: 820_982_911, total_price: '199.00' },
  '/hooks/slack': { type: 'event_callback' },
  '/hooks/github': { action: 'opened', number: 42 },
  '/hooks/stripe': {
    id: 'evt_1Q8xK2',
    type: 'invoice.paid',
    data: { amount_paid: 4_900, currency: 'eur' },
  },
}
const FAILURES: Readonly<Record<string, number>> = { '/hooks/shopify': 500, '/hooks/slack': 401 }

/** Runs `piko http` until this process exits and sends it webhooks. Returns the inspector URL. */
export async function startSampleWebhooks(): Promise<string> {
  const service = createServer((incoming, response) => {
    response.statusCode = FAILURES[incoming.url ?? ''] ?? 200
    response.setHeader('content-type', 'application/json')
    incoming.resume().on('end', () => response.end('{"received":true}'))
  })
  await once(service.listen(SERVICE_PORT, '127.0.0.1'), 'listening')
  const flags = [
    ...['proxy', 'upstream', 'admin', 'cluster.gossip'].map(
      (name) => `--${name}.bind-addr=127.0.0.1:0`,
    ),
    '--proxy.public-url=https://*.piko.example.com',
    '--cluster.node-id=n1',
    '--log.format=json',
  ]
  const node = new PikoProcess('node', [process.execPath, PIKO, 'server', ...flags])
  const ports = (await node.waitForMessage('node started')).fields
  const url = `http://127.0.0.1:${Number(ports['upstream-port'])}`
  const share = spawn(process.execPath, [PIKO, 'http', `${SERVICE_PORT}`, '--url', url, '--json'])
  process.once('exit', () => share.kill())
  const [line] = (await once(createInterface(share.stdout), 'line')) as [string]
  const status = JSON.parse(line) as { url: string; inspector_url: string }
  for (const [path, event] of Object.entries(WEBHOOKS)) {
    const body = JSON.stringify(event)
    const headers = {
      host: new URL(status.url).host,
      'content-type': 'application/json',
      'x-signature': createHmac('sha256', 'sample').update(body).digest('base64'),
    }
    const port = Number(ports['proxy-port'])
    await once(
      request({ host: '127.0.0.1', port, method: 'POST', path, headers }).end(body),
      'response',
    )
  }
  return status.inspector_url
}

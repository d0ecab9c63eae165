import { bodyOf, send } from '../http/http-client.ts'
import { HttpService } from '../http/http-service.ts'
import { ENDPOINT, startAgent, startServer } from './piko.ts'
import type { RunningServer } from './piko.ts'

/** An agent that serves its page, with its node and service. */
export interface Inspected {
  readonly node: RunningServer
  readonly service: HttpService
  /** The bodies that the service received. */
  readonly bodies: string[]
  readonly port: number
  readonly url: string
}

export async function startInspected(address = '127.0.0.1:0'): Promise<Inspected> {
  const node = await startServer()
  const bodies: string[] = []
  const service = await HttpService.start(async (request, response) => {
    bodies.push(String(await bodyOf(request)))
    response.setHeader('set-cookie', 'sid=s3cret')
    response.end('done')
  })
  const flags = ['--server.enabled=true', `--server.bind-addr=${address}`]
  const { log } = await startAgent(node.addresses.upstream, service, { flags })
  const { port } = await log.entry('serving metrics', () => true)
  return { node, service, bodies, port: Number(port), url: `http://127.0.0.1:${Number(port)}/ui/` }
}

export async function post({ node }: Inspected, body: string | Buffer): Promise<void> {
  const headers = { 'x-piko-endpoint': ENDPOINT, authorization: 'Bearer s3cret' }
  await send(node.addresses.proxy, { method: 'POST', path: '/orders?id=7', headers }, body)
}

import { expect, test } from 'vitest'
import { formatAgentSummary, type SummaryListener } from './agent-summary.ts'

function listener(
  endpointId: string,
  more: Partial<SummaryListener> & {
    readonly addr?: string
    readonly protocol?: 'tcp' | 'tls'
  } = {},
): SummaryListener {
  const { addr = '3000', protocol = 'http', ...rest } = more
  const config = { endpointId, addr, protocol, hosts: [] as string[] } as SummaryListener['config']
  return { config, isConnected: true, nodes: ['n1'], publicUrl: undefined, ...rest }
}

test('formatAgentSummary: suggests the endpoint header when there is no public URL', () => {
  expect(formatAgentSummary([listener('my-endpoint')], 'http://localhost:8001')).toBe(`
Connected to node n1.

  my-endpoint → localhost:3000
    curl http://localhost:8000 -H 'x-piko-endpoint: my-endpoint'

`)
})

test('formatAgentSummary: does not guess the proxy port when the upstream port is not the default', () => {
  const curl = "curl http://localhost:<proxy port> -H 'x-piko-endpoint: my-endpoint'"
  expect(formatAgentSummary([listener('my-endpoint')], 'http://localhost:9001')).toContain(curl)
})

test('formatAgentSummary: lists several endpoints and nodes in one block', () => {
  const listeners = [
    listener('orders', { nodes: ['n2', 'n1'], publicUrl: 'https://orders.piko.example.com' }),
    listener('shop', { publicUrl: 'https://piko.example.com', addr: 'http://shop:80' }),
    listener('my-redis', { protocol: 'tcp', addr: '6379', isConnected: false, nodes: [] }),
    listener('Vault', { protocol: 'tls', addr: '8200' }),
  ]
  expect(formatAgentSummary(listeners, 'https://piko.example.com:8001')).toBe(`
Connected to nodes n1, n2.

  orders → localhost:3000
    https://orders.piko.example.com
  shop → http://shop:80
    curl https://piko.example.com -H 'x-piko-endpoint: shop'
  my-redis → localhost:6379   (not connected yet)
    piko forward tcp <port> my-redis
  Vault → localhost:8200
    TLS connections to the proxy port for vault.<cluster domain>

`)
})

test('formatAgentSummary: truncates a long list of endpoints', () => {
  const listeners = Array.from({ length: 30 }, (_, i) => listener(`e${i}`))
  expect(formatAgentSummary(listeners, 'http://localhost:8001')).toContain(
    '\n  and 10 more endpoints\n',
  )
})

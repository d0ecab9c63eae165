// A stateful MCP server built on MCP SDK 1.x. Run its agents with `--affinity mcp`.
import { randomUUID } from 'node:crypto'
import { createServer } from 'node:http'
import { McpServer } from '@modelcontextprotocol/sdk/server/mcp.js'
import { StreamableHTTPServerTransport } from '@modelcontextprotocol/sdk/server/streamableHttp.js'

const sessions = new Map()

async function beginSession() {
  const transport = new StreamableHTTPServerTransport({
    sessionIdGenerator: randomUUID,
    onsessioninitialized: (id) => void sessions.set(id, transport),
    onsessionclosed: (id) => void sessions.delete(id),
  })
  let calls = 0
  const server = new McpServer({ name: 'counter', version: '1.0.0' })
  server.registerTool('count', { description: 'Counts its calls' }, () => {
    calls += 1
    return { content: [{ type: 'text', text: String(calls) }] }
  })
  await server.connect(transport)
  return transport
}

async function handle(request, response) {
  const id = request.headers['mcp-session-id']
  const transport = id === undefined ? await beginSession() : sessions.get(id)
  if (transport === undefined) response.writeHead(404).end()
  else await transport.handleRequest(request, response)
}

const server = createServer((request, response) => {
  handle(request, response).catch((error) => response.destroy(error))
})
server.listen(Number(process.argv[2]), '127.0.0.1', () =>
  console.log('listening on', server.address().port),
)

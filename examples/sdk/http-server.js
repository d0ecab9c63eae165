// An HTTP server that receives its requests through Piko instead of listening on a port.
import { createServer } from 'node:http'
import { listen } from 'piko'

const server = createServer((request, response) => {
  response.end(`hello from ${request.url}\n`)
})

const listener = await listen('my-http-server', { logger: console })
listener.serve(server)

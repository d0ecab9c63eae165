import { createServer } from 'node:http'

/**
 * The origin of uploads, as a separate program: `upload-sink.ts <port>`. It responds with the
 * number of received bytes after the last one, so that the whole upload is measured.
 */
const server = createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, (request, response) => {
  let received = 0
  request.on('data', (chunk: Buffer) => {
    received += chunk.length
  })
  request.on('end', () => response.end(`${received}\n`))
})
server.listen(Number(process.argv[2]), '127.0.0.1')

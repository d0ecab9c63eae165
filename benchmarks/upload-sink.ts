import { createServer } from 'node:http'

/**
 * The origin server for uploads, run as a separate process: `upload-sink.ts <port>`. It responds
 * with the byte count only after reading the entire body, so the client times the whole upload.
 */
const server = createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, (request, response) => {
  let received = 0
  request.on('data', (chunk: Buffer) => {
    received += chunk.length
  })
  request.on('end', () => response.end(`${received}\n`))
})
server.listen(Number(process.argv[2]), '127.0.0.1')

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:http'

/**
 * The program of a host in a network namespace. It responds to HTTP at the ports 80 and 81 with the
 * address that was dialled, and prints each connection. Its argument makes it a name server too:
 * JSON with the answers for each name, of which the last one stays. A name that begins with `hang`
 * gets no response.
 */

const print = (line) => process.stdout.write(`${line}\n`)

for (const port of [80, 81]) {
  const server = createServer(({ socket }, response) => response.end(socket.localAddress))
  server.on('connection', ({ localAddress }) => print(`connection ${localAddress}:${port}`))
  await once(server.listen(port, '0.0.0.0'), 'listening')
}

const answers = JSON.parse(process.argv[2] ?? '{}')
const names = createSocket('udp4')
// RFC 1035 §4.1. Only questions for IPv4 addresses get any.
names.on('message', (query, { port, address }) => {
  const labels = []
  let at = 12
  for (; query[at] > 0; at += query[at] + 1) labels.push(query.subarray(at + 1, at + 1 + query[at]))
  if (labels.join('.').startsWith('hang')) return
  const series = (query.readUInt16BE(at + 1) === 1 && answers[labels.join('.')]) || [[]]
  const found = series.length > 1 ? series.shift() : series[0]
  const head = [query[0], query[1], 0x81, 0x80, 0, 1, 0, found.length, 0, 0, 0, 0]
  const record = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]
  const records = found.flatMap((ip) => record.concat(ip.split('.').map(Number)))
  names.send(Buffer.from([...head, ...query.subarray(12, at + 5), ...records]), port, address)
})
await once(names.bind(53, '127.0.0.1'), 'listening')
print('ready')

// A TCP echo server that receives its connections through Piko instead of listening on a port.
import { pipeline } from 'node:stream/promises'
import { listen } from 'piko'

const listener = await listen('my-echo', { logger: console })

for await (const connection of listener) {
  pipeline(connection, connection).catch((error) => console.error(connection.id, error.message))
}

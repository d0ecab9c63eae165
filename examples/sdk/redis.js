// The Redis client opens its own sockets, so it connects to a local port forwarded to the endpoint.
import { forwardPort } from 'piko'
import { createClient } from 'redis'

const local = await forwardPort('my-redis')

const client = await createClient({ socket: { port: local.port } }).connect()
console.log(await client.ping())
await client.close()
await local.close()
